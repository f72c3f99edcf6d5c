package web

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
)

func TestStartNowLeavesAJobWithAnotherDueTime(t *testing.T) {
	shown := messages.DelayedJob{ID: "a", Due: time.Unix(1e9, 0)}
	for later, want := range map[time.Duration]int{time.Second: 1, time.Hour: 0} {
		found := []messages.DelayedJob{{ID: "a", Due: shown.Due.Add(later)}}
		if got := messagesToStart(found, &shown); len(got) != want {
			t.Errorf("%v later: got %v, want %d messages", later, got, want)
		}
	}
}
