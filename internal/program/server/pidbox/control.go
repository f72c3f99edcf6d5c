package pidbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/task"
)

// This file implements the remote control commands that change something, such as revoke and
// pool_grow.

// Revoke prevents the tasks with these ids from starting on this node, also after a restart.
func (n *Node) Revoke(ids ...string) { n.store(n.revoked.add(time.Now(), ids...), nil) }

// Broadcast revokes tasks on all workers of the application, as app.control.revoke does. With
// terminate, it also stops those that are running. It blocks for at most a minute, and does not wait
// for the other workers. After an error, the tasks are revoked only on this node.
func (n *Node) Broadcast(ctx context.Context, ids []string, terminate bool) error {
	n.Revoke(ids...)
	arguments := object{"task_id": ids, "terminate": terminate, "signal": "SIGTERM"}
	err := errors.New("the application's remote control is turned off or not connected")
	if s := n.session.Load(); s != nil && !n.App.Remote.NoControl { // this node receives the request too
		err = n.send(ctx, *s, n.App.ControlExchange+".pidbox", "", map[string]any{}, object{"method": "revoke", "arguments": arguments, "destination": nil})
	}
	if err == nil {
		return nil
	}
	if terminate {
		handler{n}.terminate(ctx, new(request), func(id string, _ *actors.Taken) bool { return slices.Contains(ids, id) })
	}
	return fmt.Errorf("tell the other workers of the revoke: %w", err)
}

// maxMarkWait is how long a slow or unavailable result backend can delay the termination of a task.
const maxMarkWait = 2 * time.Second

const notMarked = "cannot mark the tasks as revoked in the result backend now; each is marked when a worker receives it"

// revoke prevents the given tasks from starting. With terminate, it also stops those that are
// running.
func (n handler) revoke(ctx context.Context, r *request) any {
	ids := r.list("task_id")
	n.Revoke(ids...)
	n.Log.Info("tasks were revoked", "ids", ids)
	marked := make(chan struct{})
	// Goroutines: one that writes to the result backend. It ends before this function returns.
	guard.Go(func() {
		n.markRevoked(ctx, ids)
		close(marked)
	}, func(err error) {
		n.Log.Error(notMarked, "ids", ids, "err", err)
		close(marked)
	})
	defer func() { <-marked }()
	if r.Method != "terminate" && !r.truth("terminate") {
		return ok(fmt.Sprintf("tasks %s flagged as revoked", strings.Join(ids, ", ")))
	}
	// The worker process stores the outcome of a terminated task. That write must come last, as in Celery.
	select {
	case <-marked:
	case <-time.After(maxMarkWait):
	}
	ended := n.terminate(ctx, r, func(id string, _ *actors.Taken) bool { return slices.Contains(ids, id) })
	if ended == nil {
		return ok("terminate: tasks unknown")
	}
	return ok("terminate: " + strings.Join(ended, ", "))
}

// markRevoked writes the revoked state to the result backend immediately, if this Celery version's
// own worker would do so.
func (n handler) markRevoked(ctx context.Context, ids []string) {
	if !n.App.Remote.MarksRevoked {
		return
	}
	if _, err := n.call(ctx, "command", "revoke", object{"task_id": ids}); err != nil {
		n.Log.Warn(notMarked, "ids", ids, "err", err)
	}
}

// terminate stops the running tasks for which meant returns true, and returns their ids. The worker
// process records that they were revoked. If it has to be killed, its replacement does.
func (n handler) terminate(ctx context.Context, r *request, meant func(id string, t *actors.Taken) bool) (ended []string) {
	signal := signalName(strings.Trim(string(r.Arguments["signal"]), `"`))
	kill := signal == "SIGKILL" && !n.App.Concurrent() // a process of threads or greenlets has other tasks too
	n.each(func(id string, t *actors.Taken) {
		if t.Running == nil || !meant(id, t) {
			return
		}
		end := func() error { _, err := n.System.Terminate(ctx, t.Running.ID, signal); return err }
		if kill {
			end = func() error { return n.System.Kill(t.Running.Worker) }
		}
		if end() == nil { // an error means that the task has just finished
			ended = append(ended, id)
		}
	})
	return ended
}

// signalName returns the full name of a signal that is given as USR1, SIGUSR1 or a number. The default
// is SIGTERM.
func signalName(given string) string {
	switch number, err := strconv.Atoi(given); {
	case given == "" || given == "null" || given == "0":
		return "SIGTERM"
	case err == nil:
		return osproc.SignalName(syscall.Signal(number))
	}
	return "SIG" + strings.TrimPrefix(strings.ToUpper(given), "SIG")
}

// replyAfter is how long a reply waits for a change to complete, because Celery's client waits for
// only a second. The change continues after the reply.
const replyAfter = 300 * time.Millisecond

// change calls do, and replies with its error if it fails within replyAfter. Otherwise it replies
// with answer.
func (n handler) change(ctx context.Context, answer string, do func(context.Context) error) any {
	ctx, cancel := context.WithTimeout(ctx, replyAfter)
	defer cancel()
	if err := do(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return failed("%v", err)
	}
	return ok(answer)
}

func (n handler) grow(ctx context.Context, r *request) any {
	return n.scale(ctx, max(1, r.count("n")), "pool will grow")
}

func (n handler) shrink(ctx context.Context, r *request) any {
	return n.scale(ctx, -max(1, r.count("n")), "pool will shrink")
}

// scale adds by workers to the application's only pool, or removes workers if by is negative.
func (n handler) scale(ctx context.Context, by int, answer string) any {
	pools := n.pools()
	if len(pools) != 1 {
		return failed("the application has %d pools: `magne-actors scale POOL WORKERS` changes one of them", len(pools))
	}
	if pools[0].MaxSize > 0 {
		return failed("the pool is autoscaled: `magne-actors scale POOL WORKERS` changes its maximum")
	}
	if int(pools[0].Size)+by < 1 {
		return failed("cannot remove %d of %d processes: one must remain. To stop taking tasks, cancel the consumer", -by, pools[0].Size)
	}
	return n.change(ctx, answer, func(ctx context.Context) error { return n.System.Scale(ctx, pools[0].Pool, int(pools[0].Size)+by) })
}

func (n handler) autoscale(context.Context, *request) any {
	return failed("autoscaling cannot be changed by remote control: set it at startup with --autoscale 8,2, or size: {min: 2, max: 8} in a magne.yaml")
}

// restart replaces the worker processes, each after its running task. They load the current code.
func (n handler) restart(ctx context.Context, _ *request) any {
	if !n.App.Remote.PoolRestarts {
		return failed("Pool restarts not enabled: set worker_pool_restarts, or run `magne-actors worker restart POOL`")
	}
	ids := slices.Sorted(maps.Keys(n.processes()))
	// Goroutines: one that replaces the processes, which takes longer than a client waits. It ends with
	// the last one or with Serve.
	guard.Go(func() {
		for _, id := range ids {
			if err := n.System.Recycle(ctx, id); ctx.Err() != nil {
				return
			} else if err != nil { // it may just be stopping, and the others must still get the new code
				n.Log.Warn("pool_restart could not replace a worker process", "worker", id, "err", err)
			}
		}
	}, func(err error) {
		n.Log.Error("pool_restart has not replaced all worker processes; send it again", "err", err)
	})
	return ok("reload started")
}

// addConsumer resumes the pool that cancelConsumer has paused.
func (n handler) addConsumer(ctx context.Context, r *request) any {
	queue := argument[string](r, "queue")
	return n.withQueue(queue, func(pool string) any {
		return n.change(ctx, "add consumer "+queue, func(ctx context.Context) error { return n.System.Resume(ctx, pool) })
	})
}

func (n handler) cancelConsumer(ctx context.Context, r *request) any {
	queue := argument[string](r, "queue")
	return n.withQueue(queue, func(pool string) any {
		return n.change(ctx, "no longer consuming from "+queue, func(ctx context.Context) error { return n.System.Pause(ctx, pool) })
	})
}

func (n handler) withQueue(queue string, do func(pool string) any) any {
	for _, p := range n.pools() {
		if p.Queue == queue {
			return do(p.Pool)
		}
	}
	return failed("no pool has the queue %q: add one to the configuration and `magne-actors reload`, or name the queue with -Q", queue)
}

// timeLimit sets a task's time limits. They apply to messages that carry no limits of their own.
func (n handler) timeLimit(_ context.Context, r *request) any {
	name := argument[string](r, "task_name")
	if n.App.Remote.Tasks[name] == nil {
		return failed("unknown task")
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.limits[name] = [2]any{argument[any](r, "hard"), argument[any](r, "soft")}
	return ok("time limits set successfully")
}

// limit sets a message's time limits, unless its publisher has set any.
func limit(m *task.Message, limits [2]any) {
	if own, _ := m.Published.Headers["timelimit"].([]any); slices.ContainsFunc(own, func(l any) bool { return l != nil }) {
		return
	}
	p := *m.Published // copy it, because other goroutines read the original
	p.Headers = maps.Clone(p.Headers)
	if p.Headers == nil { // Celery's protocol 1 has no headers; its limits are in the body
		return
	}
	p.Headers["timelimit"] = limits[:]
	m.Published = &p
}

func (n handler) shutdown(context.Context, *request) any {
	if n.Stop == nil {
		return failed("this process is one of several replicas: `magne-actors stop` stops all of them")
	}
	n.Log.Warn("starting a graceful shutdown, as Celery's remote control has requested")
	n.Stop()
	return nil
}
