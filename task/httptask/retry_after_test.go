package httptask

import (
	"encoding/json"
	"os"
	"testing"
	"time"
)

func TestRetryAfterIsReadAsInTheSDKs(t *testing.T) {
	text, err := os.ReadFile("../../sdk/testdata/retry-after.json")
	if err != nil {
		t.Fatal(err)
	}
	var table struct {
		Now     time.Time
		Seconds map[string]float64
		Invalid []string
	}
	if err := json.Unmarshal(text, &table); err != nil || len(table.Seconds) == 0 {
		t.Fatalf("got %d cases, %v", len(table.Seconds), err)
	}
	for header, want := range table.Seconds {
		if got, valid := retryAfter(header, table.Now); got.Seconds() != want || !valid {
			t.Errorf("%q: got %v, valid: %t, want %v s", header, got, valid, want)
		}
	}
	for _, header := range table.Invalid {
		if got, valid := retryAfter(header, table.Now); got != 0 || valid {
			t.Errorf("%q: got %v, valid: %t, want it to be invalid", header, got, valid)
		}
	}
}
