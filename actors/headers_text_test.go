package actors

import (
	"errors"
	"strings"
	"testing"
)

func TestShortenedErrorIsMarked(t *testing.T) {
	longest := strings.Repeat("x", maxErrorHeader)
	for text, want := range map[string]string{longest: longest, longest + "x": longest[3:] + "..."} {
		if got := errorText(errors.New(text)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
