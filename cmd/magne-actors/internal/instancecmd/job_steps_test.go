package instancecmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/store"
)

func TestSignalNotes(t *testing.T) {
	value := json.RawMessage("2")
	both := durable.SignalOptions{Key: "k", Expires: time.Hour}
	for name, c := range map[string]struct {
		job         store.State
		step, value string
		state       store.StepState
		options     durable.SignalOptions
		want        string
	}{
		"unread":           {store.Waiting, "s", "2", durable.StateUnread, both, ""},
		"taken":            {store.Waiting, "s#1", "2", store.StepDone, both, ""},
		"key was used":     {store.Waiting, "s#1", "1", store.StepDone, both, "had the same key"},
		"not durable":      {store.Waiting, "s", "2", store.StepDone, both, "--expires applies only"},
		"before the start": {store.Waiting, "s", "1", store.StepDone, durable.SignalOptions{}, "a durable task gets later ones"},
		"after the end":    {store.Done, "s#1", "2", store.StepDone, both, "and has succeeded"},
		"never read":       {store.Done, "s", "2", durable.StateUnread, both, "without reading"},
	} {
		step := store.Step{StepKey: store.StepKey{Name: c.step, Kind: store.StepSignal}, State: c.state, Value: json.RawMessage(c.value)}
		r := &store.Record{Task: "order", State: c.job, Steps: []store.Step{step}}
		got, err := signalOutcome(r, "s", value)
		got += signalOptionsWarning(r, "s", value, c.options)
		if err != nil || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}
