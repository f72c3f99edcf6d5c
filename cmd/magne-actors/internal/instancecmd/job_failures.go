package instancecmd

import (
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// failuresText formats the failed attempts of a job, with one line for each.
func failuresText(r *jobstore.Record) string {
	if len(r.Failures) == 0 {
		return ""
	}
	t := term.NewTable("FAILED ATTEMPT", "STARTED", "TOOK", "HOST", "KIND", "ERROR")
	for _, f := range r.Failures {
		took := "-"
		if f.Seconds > 0 {
			took = time.Duration(f.Seconds * float64(time.Second)).Round(time.Millisecond).String()
		}
		started := timeText(f.Started)
		if f.Kind == "instance_lost" { // the record shows only the claim
			started = "unknown, claimed " + started
		}
		message := clip.Text(strings.Join(strings.Fields(f.Message), " "), 120)
		t.Row(strconv.Itoa(f.Attempt), started, took, display.Harmless(f.Node), display.Harmless(f.Kind), display.Harmless(message))
	}
	if traceback := r.Failures[len(r.Failures)-1].Traceback; traceback != "" {
		return "\n" + t.String() + "\n" + display.Lines(strings.TrimSpace(traceback)) + "\n"
	}
	return "\n" + t.String()
}
