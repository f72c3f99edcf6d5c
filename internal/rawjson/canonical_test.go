package rawjson

import (
	"bytes"
	"encoding/json"
	"testing"
)

func reencode(t testing.TB, text []byte) []byte {
	var value any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		t.Fatal(err)
	}
	out, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// The job store keeps hashes of these texts, so they must never change.
func FuzzCanonical(f *testing.F) {
	for _, value := range []string{
		`[ ]`, `{ }`, `[ 1.0 , -0, 1E+2,true ,null, [ [],{} ] ]`, `{"b": 1, "a": {"d": [], "c": ""}, "\u0062": 2, "B": 3}`,
		`"<a>"`, `"&"`, `"\u00eb ë \/ \b \f \u007f \ud800 \ud83d\ude00"`, "\"\u2028 € \x7f\"", `{"<": 1, "=": 2, "\n": 3, "": 4}`,
	} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		text := []byte("[" + value + "]")
		if Check(text, '[', 100) != nil {
			return
		}
		if got, want := AppendCanonical(nil, text), reencode(t, text); !bytes.Equal(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	})
}

func BenchmarkCanonical(b *testing.B) {
	text := []byte(`{"args": [17], "kwargs": {"to": "customer@example.com", "items": [{"sku": "A-1", "count": 2}]}}`)
	b.Run("rawjson", func(b *testing.B) {
		for b.Loop() {
			if Check(text, '{', 100) == nil {
				AppendCanonical(make([]byte, 0, len(text)), text)
			}
		}
	})
	b.Run("encoding/json", func(b *testing.B) {
		for b.Loop() {
			reencode(b, text)
		}
	})
}
