package jobstore

import (
	"encoding/json"
	"testing"
)

func TestJSONStringKeepsEveryCharacter(t *testing.T) {
	for text, want := range map[string]string{
		"": "", `"`: `"`, `\\"a"\`: `\\"a"\`, "\x00a\n\x1f\x7f": "\x00a\n\x1f\x7f", "Müller 😀 <&>\u2028": "Müller 😀 <&>\u2028", "a\xffb": "a\uFFFDb",
	} {
		b := appendString(nil, text, true)
		var got string
		if err := json.Unmarshal(b, &got); err != nil || got != want {
			t.Errorf("%q: got %q and %v from %s, want %q", text, got, err, b, want)
		}
	}
}
