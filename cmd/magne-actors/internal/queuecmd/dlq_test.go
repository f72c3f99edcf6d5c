package queuecmd

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

func TestParseRate(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"": 0, "10": 100 * time.Millisecond, "10/s": 100 * time.Millisecond, "600/m": 100 * time.Millisecond, "0.5/s": 2 * time.Second, "1/h": time.Hour,
		"1e3": time.Millisecond, "24/d": time.Hour, "100/15m": 9 * time.Second, "5 per minute": 12 * time.Second,
	} {
		if p, err := parseRate(text); err != nil || p != want {
			t.Errorf("%q: got %+v, %v, want %v", text, p, err, want)
		}
	}
	for _, text := range []string{"0", "-1/s", "fast", "10/x", "NaN", "/s", "0.000001/h", "10/"} {
		if p, err := parseRate(text); err == nil {
			t.Errorf("%q: got %+v", text, p)
		}
	}
}

// TestLetters: a pipe is read twice like a file, and a line that is none is named.
func TestLetters(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	const letter = `{"v":1,"queue":"magne.v1.dead.work","message_id":"Zoé-1","persistent":true,"headers":{},"body":"x"}`
	for text, want := range map[string]string{
		letter + "\r\n\r\n" + letter:                                    "",
		"\ufeff" + letter + "\n" + letter + "\n":                        "",
		letter + "\n" + strings.ReplaceAll(letter, "é", "\xe9"):         "stdin:2: not UTF-8: save the file as UTF-8",
		letter + "\n\n[]":                                               "stdin:3: json: cannot unmarshal array",
		strings.Replace(letter, `"queue":"magne.v1.dead.work",`, "", 1): `stdin:1: message "Zoé-1" does not say which queue it was in: name a queue with --to`,
	} {
		s, err := openSource(&term.Env{Stdin: strings.NewReader(text)}, "-")
		if err != nil {
			t.Fatal(err)
		}
		if err := s.keep(); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			var ids []string
			var bad error
			for p, err := range s.letters("") {
				bad = err
				if err == nil {
					ids = append(ids, p.MessageID+" for "+p.RoutingKey)
				}
			}
			one := "Zoé-1 for magne.v1.dead.work"
			if want == "" && (bad != nil || !slices.Equal(ids, []string{one, one})) || want != "" && (bad == nil || !strings.HasPrefix(bad.Error(), want)) {
				t.Errorf("%q: got %q, %v, want %q", text, ids, bad, want)
			}
			if err := s.rewind(); err != nil {
				t.Fatal(err)
			}
		}
		s.close()
	}
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// TestBounded: the beginning of a text has no half characters; bytes are cut anywhere.
func TestBounded(t *testing.T) {
	d := &broker.Delivery{Body: []byte("aé€")}
	for n, want := range map[int]string{0: "", 1: "a", 2: "a", 3: "aé", 4: "aé", 5: "aé", 6: "aé€", 100: "aé€"} {
		if got := bounded(d, n); got.Body == nil || *got.Body != want {
			t.Errorf("%d bytes: got %+v, want %q", n, got, want)
		}
	}
	if got := bounded(&broker.Delivery{Body: []byte("\xff\xfe\xfd")}, 2); string(got.BodyBytes) != "\xff\xfe" {
		t.Errorf("bytes: got %+v", got)
	}
	if string(d.Body) != "aé€" {
		t.Error("the message was changed")
	}
}

func TestShortened(t *testing.T) {
	for text, want := range map[string]string{
		"": "", `say "no"`: `say "no"`, "a\x1bb": `"a\x1bb"`, strings.Repeat("é", 61): strings.Repeat("é", 59) + "…", strings.Repeat("é", 60): strings.Repeat("é", 60),
	} {
		if got := shortened(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// TestGroupTable: what a publisher calls its task does not push the error away.
func TestGroupTable(t *testing.T) {
	text := groupTable([]dlq.Group{{ID: "a", Task: strings.Repeat("t", 5000), Error: "boom"}, {ID: "b", Error: "bang"}})
	for line := range strings.Lines(text) {
		if len(line) > 200 {
			t.Errorf("a line of %d characters", len(line))
		}
	}
	if !strings.Contains(text, "-     -") || !strings.Contains(text, "boom") {
		t.Errorf("got\n%s\nwant dashes for missing values, and the error boom", text)
	}
}

func TestOnlyAnEncodedTextIsDecoded(t *testing.T) {
	for body, want := range map[string]string{"Zo\xeb": "Zoë", "Zo\xeb Doe": "Zoë...", "Zoe": "", `"Zoë"`: ""} {
		d := &broker.Delivery{Body: []byte(body), Properties: broker.Properties{ContentEncoding: "ISO-8859-1"}}
		if got := decodedBody(d, 4); got != want {
			t.Errorf("%q: got %q, want %q", body, got, want)
		}
	}
}
