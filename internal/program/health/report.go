package health

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Report says whether an instance is ready, and why. Its JSON form is the body of GET /readyz.
type Report struct {
	Ready bool `json:"ready"`
	// Reasons explains why the instance is not ready, in one sentence per problem.
	Reasons []string `json:"reasons"`
	Pools   []Pool   `json:"pools"`
	// Unasked explains why the queue lengths could not be fetched from the broker.
	Unasked string `json:"unasked,omitempty"`

	// Work is the detailed status for `status` and the web UI. A readiness probe does not need it.
	Work control.Work `json:"-"`
	// Found holds the entries of Work.Warnings that the Judge raised. The others come from the
	// supervision tree.
	Found []supervisor.Warning `json:"-"`
}

// Pool is the part of a Report about one pool.
type Pool struct {
	Pool     string `json:"pool"`
	Queue    string `json:"queue"`
	Ready    bool   `json:"ready"`
	State    State  `json:"state"`
	Messages *int   `json:"messages"` // the messages waiting in the queue; null if unknown
	Text     string `json:"text"`     // the state in a sentence

	Condition control.Condition `json:"condition"` // the condition shown by `status` and the web UI
	Sentence  string            `json:"sentence"`

	// Starved is true if the pool was receiving no deliveries although it should, whatever its State.
	Starved bool `json:"-"`
}

// Unready returns the reason why the pool is not ready, or "" if it is ready.
func (p Pool) Unready() string {
	if p.Ready {
		return ""
	}
	return p.Text
}

// Finding summarizes the probe of the pool's queue in a few words. starved is true if the pool
// receives no deliveries although it should.
func (p Pool) Finding() (text string, starved bool) {
	switch {
	case p.Starved || p.State == Stalled || p.State == Unknown:
		return "it " + p.Text, true
	case p.Messages == nil:
		return "the queue length is unknown", false
	case *p.Messages == 0:
		return "no message waits", false
	}
	return messagesWait(*p.Messages), false
}

func messagesWait(n int) string { return display.CountPhrase(n, "message waits", "messages wait") }

// State says what a pool is doing.
type State string

// States of pools.
const (
	Consuming State = "consuming" // receiving and running jobs
	Idle      State = "idle"      // subscribed to an empty queue
	Paused    State = "paused"    // at its high watermark
	Suspended State = "suspended" // paused by an operator

	Connecting State = "connecting" // trying to subscribe to its queue
	Failed     State = "failed"     // unable to consume its queue, or without workers for good
	Parked     State = "parked"     // stopped by its supervisor after too many crashes
	Draining   State = "draining"
	Unknown    State = "unknown" // subscribed, but the broker lists no consumer
	Stalled    State = "stalled" // receiving nothing although messages wait
	// Unconfirmed means that the pool is full of finished tasks whose retries, dead letters or
	// replies the broker has not confirmed.
	Unconfirmed State = "unconfirmed"
	Hung        State = "hung" // tasks are waiting, and no running task finishes
)

// Err is nil for a ready instance, and otherwise an error with all reasons.
func (r Report) Err() error {
	if r.Ready {
		return nil
	}
	return errors.New(strings.Join(r.Reasons, "; "))
}

// ServeHTTP responds with the report as JSON, with status 200 if ready and 503 if not.
func (r Report) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if !r.Ready {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_ = json.NewEncoder(w).Encode(r) // an error only means that the client has disconnected
}
