package restart

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// OneshotNote says why a pool in mode oneshot needs no restart.
const OneshotNote = "in mode oneshot, each job starts a new process, so the next job runs the current code"

// Instance is a running instance. control.Client implements it.
type Instance interface {
	Tree(ctx context.Context) (*supervisor.Node, error)
	Do(ctx context.Context, c control.Command) (control.Result, error)
}

// Progress tells a user about a replacement. Each function may be nil.
type Progress struct {
	Waiting  func(ctx context.Context, id string) (end func()) // is called when the replacement of a node begins
	Replaced func(done, all int)
}

// Replaceable returns the worker processes below n, and the parked pools, which have none.
func Replaceable(n *supervisor.Node) (all []*supervisor.Node) {
	isParked := n.Kind == treenode.Pool && n.State == treenode.Failed
	if n.Kind == treenode.Slot || isParked {
		return []*supervisor.Node{n}
	}
	for _, c := range n.Children {
		all = append(all, Replaceable(c)...)
	}
	return all
}

// OfPool is like Replaceable for a pool in all replicas. It includes the pools that share processes with it, which
// would otherwise run a mix of old and new code, and returns their names.
func OfPool(root *supervisor.Node, pool string) (nodes []*supervisor.Node, others []string) {
	others = treequery.SharingWith(root, pool)
	for _, name := range append([]string{pool}, others...) {
		own := Replaceable(&supervisor.Node{Children: treequery.FindAll(root, "pool:"+name)})
		for _, n := range append(own, treequery.Slots(root, name)...) {
			isBelow := func(other *supervisor.Node) bool { return treequery.Find(other, n.ID) != nil }
			if !slices.ContainsFunc(nodes, isBelow) {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes, others
}

// HasOneshot reports whether a worker at or below n starts a process for each job.
func HasOneshot(n *supervisor.Node) bool {
	return n.Oneshot || slices.ContainsFunc(n.Children, HasOneshot)
}

// Replace replaces the nodes, and returns the ids of those that it has replaced. It stops at the first one whose new
// process does not start, and returns its id too. A running process stays until its successor is ready.
func Replace(ctx context.Context, in Instance, nodes []*supervisor.Node, p Progress) (done []string, failed string, err error) {
	began := time.Now()
	r := &replacement{nodes: treequery.InOrderOfReplacement(nodes), progress: p.Replaced}
	r.replace = func(ctx context.Context, n *supervisor.Node) error {
		if p.Waiting != nil {
			defer p.Waiting(ctx, n.ID)()
		}
		return replaceNode(ctx, in, n, began)
	}
	r.run(ctx)
	if r.err != nil {
		return r.replaced(), r.failed, fmt.Errorf("%d of %d processes were replaced: %w", len(r.done), len(nodes), r.err)
	}
	return r.replaced(), "", nil
}

// Outcome describes the successful replacement of the nodes of one pool.
func Outcome(nodes []*supervisor.Node) string {
	if slices.ContainsFunc(nodes, func(n *supervisor.Node) bool { return n.Kind != treenode.Slot }) {
		return "its workers have started"
	}
	return display.Count(len(nodes), "worker") + " with a new process"
}

func replaceNode(ctx context.Context, in Instance, n *supervisor.Node, since time.Time) error {
	if now, err := in.Tree(ctx); err == nil { // a restart would interrupt a worker that has come up meanwhile
		n = cmp.Or(treequery.Find(now, n.ID), n)
	}
	_, err := in.Do(ctx, control.Command{Verb: verbFor(n), On: n.ID, Since: since, Wait: true})
	if err != nil || n.Kind == treenode.Slot {
		return err
	}
	if failed := AwaitFirstStarts(ctx, in, n.ID); failed != nil { // a pool is up before its workers are
		return fmt.Errorf("worker %s did not start: %s", failed.ID, cmp.Or(failed.LastError, failed.LastExit))
	}
	return ctx.Err()
}

func verbFor(n *supervisor.Node) string {
	if n.Kind != treenode.Slot || n.State == treenode.Failed || n.State == treenode.Backoff || n.State == treenode.Down {
		return "restart"
	}
	return "recycle"
}
