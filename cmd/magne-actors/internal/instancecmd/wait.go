package instancecmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/restart"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file lets commands wait for worker processes that take minutes to start.

const waitReportEvery = 10 * time.Second

// note prints a line of progress.
func (l *runner) note(text string) { fmt.Fprintln(l.Stderr, text) }

// doAndWait carries out a command without a time limit, and reports what the workers below the node id are doing
// meanwhile.
func (l *runner) doAndWait(ctx context.Context, c control.Command, id string) error {
	defer l.reportWait(ctx, id, l.note)()
	c.Wait = true
	_, err := l.client.Do(ctx, c)
	return err
}

// reportWait calls report every waitReportEvery, until stop is called.
func (l *runner) reportWait(ctx context.Context, id string, report func(string)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	began := time.Now()
	var reporter sync.WaitGroup
	// Goroutines: one, which has ended when stop returns.
	reporter.Go(func() {
		for sleep(ctx, waitReportEvery); ctx.Err() == nil; sleep(ctx, waitReportEvery) {
			if root, err := l.client.Tree(ctx); err == nil {
				report(fmt.Sprintf("%s (%v)", describeWait(root, id), time.Since(began).Round(time.Second)))
			}
		}
	})
	return func() {
		cancel()
		reporter.Wait()
	}
}

// describeWait says what a command on the node id is waiting for.
func describeWait(root *supervisor.Node, id string) string {
	slots := restart.SlotsBelow(root, id)
	var starting []string
	for _, n := range slots {
		switch {
		case n.State == treenode.Draining, n.State == treenode.Up && n.Detail == treenode.Draining:
			return "waiting for " + display.Printable(n.ID) + " to finish its jobs"
		case n.State == treenode.Starting, len(slots) == 1 && n.Processes > 1:
			starting = append(starting, display.Printable(n.ID))
		}
	}
	switch {
	case len(starting) == 1:
		return "waiting for the new process of " + starting[0] + " to start"
	case len(starting) > 1:
		return fmt.Sprintf("waiting for %d processes to start", len(starting))
	case len(slots) == 1 && slots[0].StopsFirst:
		return display.Printable(id) + " keeps working until the other workers of its pool are up"
	}
	return "waiting for " + display.Printable(id)
}

// awaitFirstStarts is restart.AwaitFirstStarts, and reports what the workers are doing meanwhile.
func (l *runner) awaitFirstStarts(ctx context.Context, id string) (failed *supervisor.Node) {
	defer l.reportWait(ctx, id, l.note)()
	return restart.AwaitFirstStarts(ctx, l.client, id)
}
