package top

import (
	"cmp"
	"context"
	"time"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Options is what a Model has of the world. All functions but Now run in
// goroutines of their own and may block until their context ends.
type Options struct {
	// Fetch returns a new snapshot. It is called again after it has returned,
	// never twice at once. Needed.
	Fetch func(ctx context.Context) (Snapshot, error)
	// Inspect returns all that is known of a node; nil: the details are those of
	// the snapshot.
	Inspect func(ctx context.Context, id string) (*supervisor.Node, error)

	// Operator does what the keys ask for. Nil: there are no keys that change something.
	Operator control.Operator

	Interval time.Duration    // between two snapshots; 0 is one second
	Timeout  time.Duration    // of Fetch and Inspect; 0 is five seconds
	Now      func() time.Time // nil is time.Now
	Version  string           // of the program that shows, for the title
	Color    bool             // ANSI colours; bold and reverse are used without it, too
}

func (o Options) withDefaults() Options {
	o.Interval = cmp.Or(o.Interval, time.Second)
	o.Timeout = cmp.Or(o.Timeout, 5*time.Second)
	if o.Now == nil {
		o.Now = time.Now
	}
	return o
}
