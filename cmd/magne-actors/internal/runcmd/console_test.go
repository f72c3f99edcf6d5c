package runcmd

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func TestConsoleOmitsFinishedRequestsAboutJobs(t *testing.T) {
	var out strings.Builder
	log := slog.New(newConsole(&out))
	const done = actors.TaskDone
	log.With("pool", jobstore.Queue).Debug(done, "task", "magne.wait")
	log.With("pool", "work").Debug(done, "task", "hello")
	if got := out.String(); strings.Contains(got, "magne.wait") || !strings.Contains(got, "hello") {
		t.Errorf("got %q, want only the task hello", got)
	}
}
