package requestfaults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

type scenario struct {
	name   string
	run    func(*trial)
	spool  bool // the instance has a spool
	cutOff bool // there are also cases with two instances, one of which is cut off
	varies bool // its statements depend on timing, so more of its cases do not make their request

	// These leave out the requests that resemble those of other cases.
	only  string // a pattern for the names of the requests to fail
	until int    // if not 0, no request fails after that checkpoint
}

const signalRequests = `magne\.signal|INSERT INTO magne_step|reply`

var scenarios = []scenario{
	{name: "restart", run: restart((*trial).signal), cutOff: true, until: 3},
	{name: "signal-with-key", run: restart((*trial).signalWithKey), only: signalRequests, until: 2},
	{name: "job-signal", run: restart((*trial).signalByCommand), only: signalRequests, until: 3},
	{name: "replace", run: replace, cutOff: true, until: 3},
	{name: "cancel-replace", run: cancelAndReplace, cutOff: true, until: 3},
	{name: "cancel-replay", run: cancelAndReplay, cutOff: true, until: 3},
	{name: "replace-queued", run: replaceQueued},
	{name: "early-claims", run: earlyClaims, cutOff: true, varies: true, only: `(INTO|UPDATE|FROM) magne_job|magne\.cancel|reply`},
	{name: "gather", run: gather, cutOff: true},
	{name: "quota", run: quota},
	{name: "purge", run: purge},
	{name: "retry", run: retryAndReplay, cutOff: true},
	{name: "spool", run: retryAndReplay, spool: true},
	{name: "celery", run: celery},
	{name: "hold", run: hold, cutOff: true, only: `INTO magne_hold|ack magne\.hold$|reply`},
	{name: "schedule", run: schedule, cutOff: true, varies: true, only: `(INTO|UPDATE) magne_schedule|ack magne\.schedule$|publish to work`},
}

// restart sends one signal to each of three rounds.
func restart(signal func(*trial, string)) func(*trial) {
	return func(c *trial) {
		c.send(billing, "", "v1", 3)
		for round := 1; round <= 3; round++ {
			c.checkpoint(c.waits("v1", round)...)
			signal(c, signalOf("v1", round))
		}
		c.finish(c.returned("", "v1.1;v1.2;v1.3;"))
	}
}

// replace replaces a job that has started, so that the new one runs after it.
func replace(c *trial) {
	c.send(billing, "", "v1", 1, magne.Replace())
	c.checkpoint(c.waits("v1", 1)...)
	c.send(billing, "", "v2", 1, magne.Replace())
	c.checkpoint(c.waits("v1", 1)...)
	c.signal(signalOf("v1", 1))
	c.checkpoint(append(c.waits("v2", 1), c.happened("recorded charge of v1, round 1"))...)
	c.signal(signalOf("v2", 1))
	c.finish(c.returned("", "v2.1;"))
}

func cancelAndReplace(c *trial) {
	c.forbid("ran charge of v1, round 1")
	c.send(billing, "", "v1", 1)
	c.checkpoint(c.waits("v1", 1)...)
	c.cancel("")
	c.checkpoint(c.is("", jobstore.Cancelled))
	c.send(billing, "", "v2", 1, magne.Replace())
	c.checkpoint(c.waits("v2", 1)...)
	c.signal(signalOf("v2", 1))
	c.finish(c.returned("", "v2.1;"))
}

func cancelAndReplay(c *trial) {
	must(c.admin.Purge(c.ctx, instance.Dead(workQueue)))
	c.send(billing, "", "v1", 1)
	c.checkpoint(c.waits("v1", 1)...)
	c.cancel("")
	c.checkpoint(c.is("", jobstore.Cancelled), c.hasDeadLetter)
	c.replay()
	c.checkpoint(c.waits("v1", 1)...)
	c.signal(signalOf("v1", 1))
	c.finish(c.returned("", "v1.1;"))
}

// replaceQueued cancels and replaces jobs that have not started.
func replaceQueued(c *trial) {
	c.forbid("ran v1", "ran v2")
	resume := c.pause(pausedQueue)
	c.send(queued, "", "v1", 0, magne.Replace())
	c.cancel("")
	c.checkpoint(c.is("", jobstore.Cancelled))
	c.send(queued, "", "v2", 0, magne.Replace())
	c.send(queued, "", "v3", 0, magne.Replace())
	c.checkpoint(c.is("", jobstore.Waiting))
	resume()
	c.finish(c.returned("", "v3"))
}

// earlyClaims cancels one job, replaces another and leaves a third alone, while they wait for a slot with early claims.
// A fault can change the order of the queue, so the answers decide which jobs must not run.
func earlyClaims(c *trial) {
	slots := concurrency * len(c.instances)
	resume := c.pause(workQueue)
	c.sendFillers(10*slots, shortFiller)
	c.sendFillers(slots, longFiller)
	for _, name := range []string{"a", "b", "c"} {
		c.send(plain, name, name, 0)
	}
	before := c.longFillers.Load()
	resume()
	c.await(func() string {
		if started := c.longFillers.Load() - before; started < int64(concurrency) {
			return fmt.Sprintf("%d long fillers have started", started)
		}
		return ""
	})
	if r := must(magne.Cancel(c.ctx, c, c.id+"a")); r.State == jobstore.Cancelled && c.count("ran a") == 0 {
		c.forbid("ran a")
	}
	c.send(plain, "b", "b2", 0, magne.Replace())
	if r := must(c.records.Get(c.ctx, c.id+"b")); !r.ReplacementWaits && c.count("ran b") == 0 {
		c.forbid("ran b")
	}
	hasEnded := func(r jobstore.Record) bool { return r.State == jobstore.Cancelled || r.State == jobstore.Done }
	c.finish(c.record("a", "cancelled or done", hasEnded), c.returned("b", "b2"), c.returned("c", "c"))
}

func gather(c *trial) {
	c.send(gathering, "", "v1", 2)
	c.finish(c.returned("", "a1b1a2b2"), c.happened("ran child1"), c.happened("ran child2"))
}

// quota sends three jobs, of which two may start. If the count of a start has reached the database but its answer has
// not reached the instance, only one may be left.
func quota(c *trial) {
	c.forbid("ran c")
	mayLoseStart := c.plan.target.name == "INSERT INTO magne_start" && (c.plan.fault.arrives || c.plan.fault.late())
	// The write of the sender's record can begin an outage between the count and the claim. The job then counts again.
	mayLoseStart = mayLoseStart || c.plan.fault.outage && c.plan.target.name == "INSERT INTO magne_job" && c.plan.target.n != 2
	resume := c.pause(workQueue) // so that the first job's record precedes its count
	c.send(limited, "a", "a", 0)
	resume()
	c.checkpoint(func() string {
		// An outage can also cut off the answer to the repeated count, which uses the other start.
		if mayLoseStart && c.plan.fault.outage && c.waitsFor("a", "limit")() == "" {
			return ""
		}
		return c.returned("a", "a")()
	})
	c.send(limited, "b", "b", 0)
	c.checkpoint(func() string {
		if (mayLoseStart || c.mayHaveLostLease()) && c.waitsFor("b", "limit")() == "" {
			return ""
		}
		return c.returned("b", "b")()
	})
	c.send(limited, "c", "c", 0)
	c.checkpoint(c.waitsFor("c", "limit"))
	c.cancel("b")
	c.cancel("c")
	c.finish(c.is("c", jobstore.Cancelled))
}

// hold holds and releases a key twice, so that a late request of each kind could undo a later one.
func hold(c *trial) {
	hasHolds := func(n int) condition {
		return func() string {
			all := slices.DeleteFunc(must(magne.Holds(c.ctx, c, holdable.Name)), func(h magne.Hold) bool { return h.Key != c.id })
			if len(all) != n {
				return fmt.Sprintf("got the holds %v, want %d", all, n)
			}
			return ""
		}
	}
	for _, name := range []string{"a", "b"} {
		check(holdable.Hold(c.ctx, c, c.id, time.Hour))
		c.checkpoint(hasHolds(1))
		if len(c.instances) == 1 { // another instance may not have read the hold yet
			c.send(holdable, name, name, 0)
			c.checkpoint(c.is(name, jobstore.Waiting), hasHolds(1))
		}
		check(holdable.Release(c.ctx, c, c.id))
		c.send(holdable, name, name, 0)
		c.checkpoint(c.returned(name, name), hasHolds(0))
	}
	c.finish(hasHolds(0))
}

// purge deletes a queued job, and sends its id again.
func purge(c *trial) {
	c.forbid("ran v1")
	resume := c.pause(pausedQueue)
	c.send(queued, "", "v1", 0, magne.UnlessPending())
	c.purge()
	c.checkpoint(c.is("", jobstore.Cancelled))
	c.send(queued, "", "v2", 0, magne.UnlessPending())
	c.checkpoint(c.is("", jobstore.Waiting))
	resume()
	c.finish(c.returned("", "v2"))
}

// retryAndReplay lets a job use up its attempts, and succeed after a replay.
func retryAndReplay(c *trial) {
	c.forbid("failed attempt 3")
	must(c.admin.Purge(c.ctx, instance.Dead(workQueue)))
	c.send(flaky, "", "v1", 0)
	c.checkpoint(c.is("", jobstore.Failed), c.hasDeadLetter, c.happened("failed attempt 1"), c.happened("failed attempt 2"))
	c.note("repaired")
	c.replay()
	c.finish(c.returned("", "v1"))
}

// celery lets one job succeed, and cancels another while it runs.
func celery(c *trial) {
	p := must(publisher.New(publisher.Options{Dialer: c.dialer, Codec: codec.Celery{}}))
	defer p.Close(c.ctx)
	for _, name := range []string{"a", "b"} {
		kwargs := must(json.Marshal(arguments{Case: c.id, Name: name}))
		check(p.Send(c.ctx, celeryJob.Queue, &task.Message{ID: c.id + name, Name: celeryJob.Name, Kwargs: kwargs}))
	}
	c.checkpoint(c.is("a", jobstore.Running), c.is("b", jobstore.Running))
	c.note("release a")
	c.checkpoint(c.is("a", jobstore.Done), c.is("b", jobstore.Running))
	c.cancel("b")
	c.finish(c.is("a", jobstore.Done), c.is("b", jobstore.Cancelled))
}

// The actions of the scenarios.

func (c *trial) send(d definition, suffix, name string, rounds int, opts ...magne.Option) {
	a := arguments{Case: c.id, Name: name, Round: 1, Rounds: rounds}
	c.repeat(func(ctx context.Context) error {
		_, err := d.Send(ctx, c, a, append(opts, magne.ID(c.id+suffix))...)
		return err
	})
}

func (c *trial) sendFillers(n int, takes time.Duration) {
	must(filler.SendMany(c.ctx, c.client, slices.Repeat([]time.Duration{takes}, n)))
}

func (c *trial) cancel(suffix string) { must(magne.Cancel(c.ctx, c, c.id+suffix)) }

func signalOf(name string, round int) string { return fmt.Sprintf("%s.%d;", name, round) }

func (c *trial) signal(value string) { must(magne.Signal(c.ctx, c, c.id, "paid", value)) }

func (c *trial) signalWithKey(value string) {
	must(magne.SignalWith(c.ctx, c, c.id, "paid", value, magne.SignalOptions{Key: value}))
}

// signalByCommand calls the instance's store as the control API does for `job signal`. Only the signal of round 2
// has a key.
func (c *trial) signalByCommand(value string) {
	var o durable.SignalOptions
	if value == signalOf("v1", 2) {
		o.Key = value
	}
	c.repeat(func(ctx context.Context) error {
		if o.Key == "" {
			c.note("sent without an id: " + value)
		}
		_, err := c.instances[0].System().Store().Signal(durable.WithSignalOptions(ctx, o), c.id, "paid", must(json.Marshal(value)))
		return err
	})
}

// purge runs `queue purge` until it has no warning. Without a connected instance, it warns that records may be left.
func (c *trial) purge() {
	c.repeat(func(ctx context.Context) error {
		var warnings error
		o := messages.Options{Dialer: c.dialer, Warn: func(text string) { warnings = errors.Join(warnings, errors.New(text)) }}
		err := messages.Open(ctx, o, func(m *messages.Client) error {
			_, err := m.Purge(ctx, []string{pausedQueue}, func(string) bool { return true })
			return err
		})
		return errors.Join(err, warnings)
	})
}

// replay runs `dlq replay --id`.
func (c *trial) replay() {
	from := messages.DeadQueue{Name: instance.Dead(workQueue), Work: workQueue}
	c.repeat(func(ctx context.Context) error {
		return messages.Open(ctx, messages.Options{Dialer: c.dialer}, func(m *messages.Client) error {
			out, err := m.Replay(ctx, from, &dlq.Filter{IDs: []string{c.id}}, messages.ReplayOptions{})
			if out != nil && out.Replayed+out.Restored > 0 {
				return nil
			}
			return errors.Join(errors.New("nothing was replayed"), err)
		})
	})
}

func (c *trial) pause(pool string) (resume func()) {
	for _, n := range c.instances {
		c.repeat(func(ctx context.Context) error { return n.System().Pause(ctx, pool) })
	}
	return func() {
		for _, n := range c.instances {
			c.repeat(func(ctx context.Context) error { return n.System().Resume(ctx, pool) })
		}
	}
}

// waits returns the conditions that a billing job waits for the signal of a round.
func (c *trial) waits(name string, round int) []condition {
	return []condition{c.happened(waitEvent(name, round)), c.waitsFor("", jobstore.StepSignal)}
}

func (c *trial) hasDeadLetter() string {
	if counts, err := c.admin.Queue(c.ctx, instance.Dead(workQueue)); counts.Ready == 0 {
		return fmt.Sprintf("there is no dead letter (%v)", err)
	}
	return ""
}
