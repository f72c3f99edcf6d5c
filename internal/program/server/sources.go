package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/server/sources"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// sourcesPoll is the shortest pause between two checks of the workers' source files.
const sourcesPoll = 300 * time.Millisecond

// sourceWatch replaces the worker processes of a pool when their source files change.
type sourceWatch struct {
	*instance
	watchers map[watchedPool]*sources.Watcher
	polled   time.Time // when the files were last compared
}

// watchedPool identifies a pool's program, so that a reload that changes it starts a new watcher.
type watchedPool struct{ name, program string }

// watchSources starts to watch the source files, if --watch is set, until ctx ends. It must be called
// before the workers start, so that no change is missed.
func (in *instance) watchSources(ctx context.Context) {
	if in.changes == nil {
		return
	}
	w := &sourceWatch{instance: in}
	w.follow()
	// Goroutines: one that polls the files and ends with ctx.
	go func() {
		timer := time.NewTimer(sourcesPoll)
		defer timer.Stop()
		for {
			select {
			case <-timer.C:
				timer.Reset(w.poll(ctx))
			case <-ctx.Done():
				return
			}
		}
	}()
}

// follow keeps one watcher for each process pool of the latest configuration.
func (w *sourceWatch) follow() {
	next := map[watchedPool]*sources.Watcher{}
	pools := w.reloads.latestConfig().Pools
	for i := range pools {
		p := &pools[i]
		if p.Mode != "process" { // in mode oneshot, each task loads the current files
			continue
		}
		key := watchedPool{p.Name, fmt.Sprintf("%q %q", p.Process.CWD, p.Process.Command)}
		if next[key] = w.watchers[key]; next[key] != nil {
			continue
		}
		var err error
		if next[key], err = sources.Watch(p.Process.CWD, p.Process.Command); err != nil {
			w.log.Warn("watching only the files that the pool's command names; set process.cwd to the directory of its source files", "pool", p.Name, "err", err)
		}
	}
	w.watchers = next
}

// poll restarts the pools whose files have changed. It returns the pause until the next poll, which
// keeps polling below a twentieth of one CPU.
func (w *sourceWatch) poll(ctx context.Context) time.Duration {
	began := time.Now()
	changed := map[string]string{}
	w.follow()
	for key, watcher := range w.watchers {
		if file := watcher.Poll(); file != "" {
			changed[key.name] = file
		}
	}
	w.polled = time.Now()
	pause := max(sourcesPoll, 20*time.Since(began))
	started := false
	replaced := map[string]bool{} // pools may share processes
	for pool, file := range changed {
		w.log.Info("replacing the worker processes, because a source file has changed", "pool", pool, "file", file)
		err := w.replace(ctx, pool, replaced)
		if err != nil && ctx.Err() == nil {
			w.log.Error("the changed program does not start; running workers keep the old code until you correct it", "pool", pool, "err", err)
		}
		started = started || err == nil
	}
	if started && w.derive != nil { // the tasks may name other queues now
		w.reloads.signal()
	}
	return pause
}

// replace gives each worker a new process, while the old one finishes its tasks. A pool whose workers
// are not all up, for example after a syntax error, is restarted as a whole.
func (w *sourceWatch) replace(ctx context.Context, pool string, replaced map[string]bool) error {
	root := w.source.Tree()
	supervisors := []string{"pool:" + pool}
	for _, n := range treequery.FindAll(root, pool+"/2") {
		if n.Shares != "" && !replaced[n.Shares] {
			replaced[n.Shares] = true
			supervisors = append(supervisors, n.Shares)
		}
	}
	for _, id := range supervisors {
		if err := w.replaceBelow(ctx, root, id); err != nil {
			return err
		}
	}
	return nil
}

func (w *sourceWatch) replaceBelow(ctx context.Context, root *supervisor.Node, id string) error {
	var workers []*supervisor.Node
	for _, n := range treequery.FindAll(root, id) {
		workers = append(workers, n.Children...)
	}
	if len(workers) == 0 || slices.ContainsFunc(workers, needsRestart) {
		_, err := w.source.Operator.Do(ctx, control.Command{Verb: "restart", On: id})
		return err
	}
	return w.recycle(ctx, w.polled, slices.DeleteFunc(workers, func(n *supervisor.Node) bool { return n.Shares != "" }))
}

// needsRestart reports whether a worker has failed. One that stops first also starts while it is being replaced.
func needsRestart(n *supervisor.Node) bool {
	mayBeReplaced := n.StopsFirst && n.State == treenode.Starting
	return control.NodeHealth(n) != control.Healthy && !mayBeReplaced
}

// replaceWorkersAt starts to replace the worker processes of all pools after each request, as `worker
// restart` does, until ctx ends.
func (in *instance) replaceWorkersAt(ctx context.Context, requests <-chan struct{}) {
	// Goroutines: one that waits for the requests and ends with ctx.
	go func() {
		for {
			select {
			case <-requests:
			case <-ctx.Done():
				return
			}
			in.log.Info("replacing the worker processes", "signal", syscall.SIGHUP.String())
			began := time.Now()
			for i := range in.config.Pools {
				pool := in.config.Pools[i].Name
				if err := in.recycle(ctx, began, treequery.Slots(in.source.Tree(), pool)); err != nil && ctx.Err() == nil {
					in.log.Error("a worker process could not be replaced; the remaining ones keep the old code", "pool", pool, "err", err)
				}
			}
		}
	}()
}

// recycle gives the workers new processes, one at a time. They run no code that was loaded before since.
func (in *instance) recycle(ctx context.Context, since time.Time, slots []*supervisor.Node) error {
	for _, n := range treequery.InOrderOfReplacement(slots) {
		_, err := in.source.Operator.Do(ctx, control.Command{Verb: "recycle", On: n.ID, Since: since})
		if err != nil && !errors.Is(err, supervisor.ErrNotFound) { // autoscaling may have removed the worker
			return err
		}
	}
	return nil
}
