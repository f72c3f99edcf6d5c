package outbox

import (
	"testing"
	"time"
)

func TestRetryAfter(t *testing.T) {
	for failing, want := range map[int64]time.Duration{1: 30 * time.Second, 3000: 30 * time.Second, 100_000: 1000 * time.Second} {
		if got := retryAfter(time.Hour, failing); got != want {
			t.Errorf("%d failing rows: got %v, want %v", failing, got, want)
		}
	}
}
