package restart

import (
	"context"
	"errors"
	"path"
	"slices"
	"sync"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// poolsAtOnce is how many pools get a new process at the same time. Each needs the memory of one more process.
const poolsAtOnce = 4

// byPool groups nodes with ids such as mail/3 by the part before the number. The largest group comes first,
// because it takes the longest.
func byPool(nodes []*supervisor.Node) (groups [][]*supervisor.Node) {
	index := map[string]int{}
	for _, n := range nodes {
		pool := path.Dir(n.ID)
		if _, seen := index[pool]; !seen {
			index[pool] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[pool]] = append(groups[index[pool]], n)
	}
	slices.SortStableFunc(groups, func(a, b []*supervisor.Node) int { return len(b) - len(a) })
	return groups
}

// replacement is the progress of replacing worker processes.
type replacement struct {
	replace func(context.Context, *supervisor.Node) error
	nodes   []*supervisor.Node

	mu       sync.Mutex
	progress func(done, all int)
	done     []*supervisor.Node
	failed   string // the id of the first node that could not be replaced
	err      error
}

// run blocks until all nodes are replaced or one has failed. The first node goes alone, so that a program that
// does not start is tried only once. The nodes of one pool go one after the other.
func (r *replacement) run(ctx context.Context) {
	r.inOrder(ctx, r.nodes[:1])
	// Goroutines: one for each pool, which have all ended when Wait returns.
	var pools sync.WaitGroup
	turns := make(chan struct{}, poolsAtOnce)
	for _, nodes := range byPool(r.nodes[1:]) {
		turns <- struct{}{}
		pools.Go(func() {
			r.inOrder(ctx, nodes)
			<-turns
		})
	}
	pools.Wait()
}

// inOrder replaces one node after the other, until any replacement has failed.
func (r *replacement) inOrder(ctx context.Context, nodes []*supervisor.Node) {
	for _, n := range nodes {
		if r.hasFailed() {
			return
		}
		r.note(n, r.replace(ctx, n))
	}
}

func (r *replacement) hasFailed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err != nil
}

func (r *replacement) note(n *supervisor.Node, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.done = append(r.done, n)
		if r.progress != nil {
			r.progress(len(r.done), len(r.nodes))
		}
	case errors.Is(err, control.ErrNotFound), errors.Is(err, supervisor.ErrNotFound): // autoscaling has removed it
	case r.err == nil:
		r.failed = n.ID
		r.err = err
	}
}

// replaced returns the ids of the replaced nodes, in the order of the tree.
func (r *replacement) replaced() (ids []string) {
	for _, n := range r.nodes {
		if slices.Contains(r.done, n) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
