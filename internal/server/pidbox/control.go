package pidbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/task"
)

// This file is what changes something.

// Revoke has tasks not run that have not begun.
func (n *Node) Revoke(ids ...string) { n.revoked.add(time.Now(), ids...) }

// revoke has tasks not run, wherever they are. With terminate it ends those that run.
func (n panel) revoke(ctx context.Context, r *request) any {
	ids := r.list("task_id")
	n.Revoke(ids...)
	n.Log.Info("tasks were revoked", "ids", ids)
	defer n.mark(ctx, ids)
	if r.Method != "terminate" && !argument[bool](r, "terminate") {
		return ok(fmt.Sprintf("tasks %s flagged as revoked", strings.Join(ids, ", ")))
	}
	ended := n.end(ctx, r, func(id string, _ *actors.Taken) bool { return slices.Contains(ids, id) })
	if ended == nil {
		return ok("terminate: tasks unknown")
	}
	return ok("terminate: " + strings.Join(ended, ", "))
}

// mark has the result backend know of tasks that are revoked before it is their turn, where the
// application's own worker would.
func (n panel) mark(ctx context.Context, ids []string) {
	if !n.App.Remote.MarksRevoked {
		return
	}
	if _, err := n.call(ctx, "command", "revoke", object{"task_id": ids}); err != nil {
		n.Log.Warn("the result backend will know that these tasks are revoked only when it is their turn", "ids", ids, "err", err)
	}
}

// end ends the tasks that run and are meant, and returns their ids. Their worker notes that they
// were revoked, and if it has to be killed the next one does.
func (n panel) end(ctx context.Context, r *request, meant func(id string, t *actors.Taken) bool) (ended []string) {
	kill := slices.Contains([]string{"KILL", "SIGKILL", "9"}, strings.Trim(string(r.Arguments["signal"]), `"`))
	n.each(func(id string, t *actors.Taken) {
		if t.Running == nil || !meant(id, t) {
			return
		}
		end := func() error { _, err := n.System.Cancel(ctx, t.Running.ID); return err }
		if kill {
			end = func() error { return n.System.Kill(t.Running.Worker) }
		}
		if end() == nil { // else it has just ended
			ended = append(ended, id)
		}
	})
	return ended
}

// patience is how long an answer waits for a change: who asks waits for a second. The change
// goes on.
const patience = 300 * time.Millisecond

// change does something to the system and answers, with what is wrong if that is known soon.
func (n panel) change(ctx context.Context, answer string, do func(context.Context) error) any {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := do(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return failed("%v", err)
	}
	return ok(answer)
}

func (n panel) grow(ctx context.Context, r *request) any {
	return n.scale(ctx, max(1, argument[int](r, "n")), "pool will grow")
}

func (n panel) shrink(ctx context.Context, r *request) any {
	return n.scale(ctx, -max(1, argument[int](r, "n")), "pool will shrink")
}

// scale adds workers to the pool, or takes some away.
func (n panel) scale(ctx context.Context, by int, answer string) any {
	pools := n.pools()
	if len(pools) != 1 {
		return failed("the application has %d pools: `magne-actors scale POOL WORKERS` changes one of them", len(pools))
	}
	return n.change(ctx, answer, func(ctx context.Context) error { return n.System.Scale(ctx, pools[0].Pool, int(pools[0].Size)+by) })
}

func (n panel) autoscale(context.Context, *request) any {
	return failed("the bounds are set at the start, with --autoscale 8,2, or size: {min: 2, max: 8} in a magne.yaml")
}

func (n panel) restart(context.Context, *request) any {
	return failed("`magne-actors worker restart POOL` replaces the processes")
}

// addConsumer ends what cancelConsumer has begun.
func (n panel) addConsumer(ctx context.Context, r *request) any {
	queue := argument[string](r, "queue")
	return n.withQueue(queue, func(pool string) any {
		return n.change(ctx, "add consumer "+queue, func(ctx context.Context) error { return n.System.Resume(ctx, pool) })
	})
}

func (n panel) cancelConsumer(ctx context.Context, r *request) any {
	queue := argument[string](r, "queue")
	return n.withQueue(queue, func(pool string) any {
		return n.change(ctx, "no longer consuming from "+queue, func(ctx context.Context) error { return n.System.Pause(ctx, pool) })
	})
}

func (n panel) withQueue(queue string, do func(pool string) any) any {
	for _, p := range n.pools() {
		if p.Queue == queue {
			return do(p.Pool)
		}
	}
	return failed("no pool has the queue %q: add one to the configuration and `magne-actors reload`, or name the queue with -Q", queue)
}

// timeLimit sets the limits of a task, for messages that have none of their own.
func (n panel) timeLimit(_ context.Context, r *request) any {
	name := argument[string](r, "task_name")
	if n.App.Remote.Tasks[name] == nil {
		return failed("unknown task")
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.limits[name] = [2]any{argument[any](r, "hard"), argument[any](r, "soft")}
	return ok("time limits set successfully")
}

// limit gives a message time limits, unless its publisher has.
func limit(m *task.Message, limits [2]any) {
	if own, _ := m.Published.Headers["timelimit"].([]any); slices.ContainsFunc(own, func(l any) bool { return l != nil }) {
		return
	}
	p := *m.Published // others read the message
	p.Headers = maps.Clone(p.Headers)
	if p.Headers == nil { // protocol 1, whose limits are in the body
		return
	}
	p.Headers["timelimit"] = limits[:]
	m.Published = &p
}

func (n panel) rateLimit(context.Context, *request) any {
	return failed("magne-actors does not limit the rate of a task: give it a queue of its own, with a throttle")
}

func (n panel) shutdown(context.Context, *request) any {
	if n.Stop == nil {
		return failed("this process is one of several of its instance: `magne-actors stop` ends all of them")
	}
	n.Log.Warn("starting a graceful shutdown, as Celery's remote control has requested")
	n.Stop()
	return nil
}
