package control

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Source is what the server shows and changes. A function that is nil, Tree apart,
// is not offered, and so is a nil Operator.
type Source struct {
	Version string
	// Tree takes a snapshot of the supervision tree. It is called on a goroutine
	// of the server, once at a time, and should read atomics only. Nil means
	// that there is no tree yet.
	Tree func() *supervisor.Node
	// Inspect is the part of the tree below the node with that id, with what Tree
	// leaves out, or nil if there is none; it is called as Tree is. Nil means that
	// Tree says it all.
	Inspect func(id string) *supervisor.Node
	// Tasks are the tasks that run; it is called as Tree is. Nil means that there
	// are none.
	Tasks func() []Task
	// Fleet is the fleet as the instance knows it, or nil if it is in none.
	Fleet func() *fleet.Status
	// Work judges the pools; it is called as Tree is.
	Work func() Work
	// Events is what happened to the tree. Nil means that nobody keeps it.
	Events *Events
	// Logs is what was logged.
	Logs *Logs
	// Broker takes a snapshot of the broker in this process, which JSON can
	// carry; it is called as Tree is. Nil means that there is none.
	Broker func() any
	// DialBroker connects to that broker, as somebody who may do everything: ServeTCP does
	// not offer it. Nil means that there is none.
	DialBroker func(context.Context) (net.Conn, error)
	// Configuration is what the instance runs by. It has secrets: ServeTCP does not offer it.
	Configuration func() (*Configuration, error)
	// Metrics answers GET /metrics.
	Metrics http.Handler
	// Page answers below PagePath, without asking who is there: ServeTCP has TCP.Page in its place.
	Page http.Handler
	// Ready returns why the instance should get no work, or nil; it returns when
	// ctx ends. Nil means that it is ready when Tree answers.
	Ready func(ctx context.Context) error
	// Report is Ready that also returns how each part does, for JSON. It is asked in
	// the place of Ready, if it is there.
	Report func(ctx context.Context) (detail any, err error)

	// Operator changes what runs.
	Operator Operator
}

// Change is one difference between the configuration that runs and another one.
type Change struct {
	Pool   string   `json:"pool"`   // empty: not about one pool
	Action string   `json:"action"` // keep, add, remove, restart, scale, limit, roll, schedule, throttle; or manual: only a restart of the program does it
	Keys   []string `json:"keys"`   // that differ
	Text   string   `json:"text"`   // for people: "workers 8 -> 16"
}

// InvalidError says what is wrong with a configuration.
type InvalidError struct {
	Mistakes []string // each with its place
}

// Error returns the number of the mistakes and the first of them.
func (e *InvalidError) Error() string {
	if len(e.Mistakes) == 0 {
		return "the configuration is not valid"
	}
	return fmt.Sprintf("the configuration has mistakes (%d), nothing is changed: %s", len(e.Mistakes), e.Mistakes[0])
}
