package instancecmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func TestSignalNotes(t *testing.T) {
	value := json.RawMessage("2")
	both := durable.SignalOptions{Key: "k", Expires: time.Hour}
	for name, c := range map[string]struct {
		job         jobstore.State
		step, value string
		state       jobstore.StepState
		options     durable.SignalOptions
		want        string
	}{
		"unread":           {jobstore.Waiting, "s", "2", durable.StateUnread, both, ""},
		"taken":            {jobstore.Waiting, "s#1", "2", jobstore.StepDone, both, ""},
		"key was used":     {jobstore.Waiting, "s#1", "1", jobstore.StepDone, both, "had the same key"},
		"not durable":      {jobstore.Waiting, "s", "2", jobstore.StepDone, both, "--expires applies only"},
		"before the start": {jobstore.Waiting, "s", "1", jobstore.StepDone, durable.SignalOptions{}, "a durable task gets later ones"},
		"after the end":    {jobstore.Done, "s#1", "2", jobstore.StepDone, both, "and has succeeded"},
		"never read":       {jobstore.Done, "s", "2", durable.StateUnread, both, "without reading"},
	} {
		step := jobstore.Step{StepKey: jobstore.StepKey{Name: c.step, Kind: jobstore.StepSignal}, State: c.state, Value: json.RawMessage(c.value)}
		r := &jobstore.Record{Task: "order", State: c.job, Steps: []jobstore.Step{step}}
		got, err := signalOutcome(r, "s", value)
		got += signalOptionsWarning(r, "s", value, c.options)
		if err != nil || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}
