package instancecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func TestOnlyALostAttemptHasAnUnknownStart(t *testing.T) {
	for kind, want := range map[string]bool{"instance_lost": true, "OSError": false} {
		text := failuresText(&jobstore.Record{Failures: []jobstore.FailedAttempt{{Attempt: 1, Started: time.Now(), Kind: kind}}})
		if got := strings.Contains(text, "unknown, claimed "); got != want {
			t.Errorf("%s: got %q, want an unknown start: %v", kind, text, want)
		}
	}
}
