package job

import (
	"encoding/json"

	"github.com/magne-actors/magne-actors/broker"
)

// CelerySignature is a task that Celery sends after another one has succeeded.
type CelerySignature struct {
	Task    string
	Options struct {
		ID    string `json:"task_id"`
		Queue string
		Chord *CelerySignature
	}
}

// CeleryWorkflow holds the tasks that depend on a Celery job.
type CeleryWorkflow struct {
	Chain []CelerySignature // the rest of its chain, the last task first
	Chord *CelerySignature  // the body of the chord to which the job or its chain belongs
}

// WorkflowOf reads an uncompressed JSON message of Celery's protocol 2. It returns the zero value for any other.
func WorkflowOf(d *broker.Delivery) (w CeleryWorkflow) {
	if celeryID(d) == "" {
		return w
	}
	body := []any{new(json.RawMessage), new(json.RawMessage), &w}
	_ = json.Unmarshal(d.Body, &body) // a value of another type leaves only its own field empty
	for _, next := range w.Chain {
		if w.Chord == nil {
			w.Chord = next.Options.Chord
		}
	}
	return w
}
