package rawjson

import (
	"encoding/json"
	"slices"
	"testing"
)

const everyKind = ` {"a" : [0, -12.5e+3,1E2, true,false,null,{ },[ ]],"a longer näme":"\u00e4\"\\\/\n and so on\\"} `

func agrees(t *testing.T, b []byte) {
	t.Helper()
	if got, want := valid(b, 3), json.Valid(b) && tooDeep(b, 3) < 0; got != want {
		t.Fatalf("valid(%q): got %v, want %v", b, got, want)
	}
}

func TestValidAgreesWithEncodingJSON(t *testing.T) {
	agrees(t, []byte("[[[[]]]]"))
	for i := range len(everyKind) {
		agrees(t, []byte(everyKind[:i]))
		agrees(t, slices.Delete([]byte(everyKind), i, i+1))
		for c := range 256 {
			agrees(t, slices.Replace([]byte(everyKind), i, i+1, byte(c)))
			agrees(t, slices.Insert([]byte(everyKind), i, byte(c)))
		}
	}
}

func FuzzValid(f *testing.F) {
	f.Add([]byte(everyKind))
	f.Fuzz(agrees)
}
