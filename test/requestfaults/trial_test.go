package requestfaults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

// trial is one run of a scenario, with the ledger that its tasks write.
type trial struct {
	*site
	t     *testing.T
	ctx   context.Context // ends with the first violation
	abort context.CancelCauseFunc
	id    string
	plan  *plan
	began time.Time

	busyQueue string // gets the jobs of a schedule, so on a busy machine its pool may never be idle

	mu     sync.Mutex
	trace  []string
	ledger map[string]int // how often each event has happened
}

var (
	trials   atomic.Int64
	errEnded = errors.New("the case has ended")
)

// run runs a scenario with a fault, or without one if the target is zero.
func (s *site) run(t *testing.T, scenario func(*trial), at target, f fault) (requests []seen, fired bool) {
	t.Helper()
	c := &trial{site: s, t: t, id: fmt.Sprintf("case%05d", trials.Add(1)), began: time.Now(), ledger: map[string]int{}}
	c.ctx, c.abort = context.WithCancelCause(t.Context())
	c.plan = &plan{id: c.id, target: at, fault: f, logf: c.logf, counts: map[string]int{}, done: make(chan struct{})}
	s.trials.Store(c.id, c)
	s.plan.Store(c.plan)
	defer func() {
		c.plan.checkpoint(true)
		close(c.plan.done)
		c.abort(errEnded)
		if err := context.Cause(c.ctx); !errors.Is(err, errEnded) {
			t.Error(err)
		}
		if t.Failed() {
			s.trials.Delete(c.id)
		}
		if t.Failed() || *showTrace {
			t.Log(c.history())
		}
	}()
	scenario(c)
	return c.plan.result()
}

func (c *trial) logf(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trace = append(c.trace, fmt.Sprintf("%7.3f ", time.Since(c.began).Seconds())+fmt.Sprintf(format, args...))
}

func (c *trial) history() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return "\n" + strings.Join(c.trace, "\n")
}

// violate fails the case. Any goroutine may call it, even after the case: a duplicate can be deferred for a minute.
func (c *trial) violate(format string, args ...any) {
	c.logf("VIOLATION: "+format, args...)
	c.abort(fmt.Errorf(format, args...))
	if errors.Is(context.Cause(c.ctx), errEnded) {
		c.site.t.Errorf("after the end of %s:%s", c.t.Name(), c.history())
	}
}

// note adds an event to the ledger, and returns how often it has happened.
func (c *trial) note(event string) int {
	c.logf("%s", event)
	if c.count("never: "+event) > 0 {
		c.violate("got the event %q, want it never", event)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ledger[event]++
	return c.ledger[event]
}

// forbid makes the events violations from now on.
func (c *trial) forbid(events ...string) {
	for _, event := range events {
		c.note("never: " + event)
	}
}

func (c *trial) count(event string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ledger[event]
}

// mayHaveLostLease reports whether an instance has met the manual's condition for running finished work again.
func (c *trial) mayHaveLostLease() bool {
	return slices.ContainsFunc(c.instances, func(n *node) bool { return n.database.stalledSince(c.began) })
}

// condition returns what differs from the expected state, or "".
type condition func() string

// await waits until all conditions hold.
func (c *trial) await(conditions ...condition) {
	c.t.Helper()
	testenv.Eventually(c.t, "the scenario's next state", func() (bool, any) {
		if c.ctx.Err() != nil {
			c.t.FailNow()
		}
		for _, differs := range conditions {
			if text := differs(); text != "" {
				return false, text
			}
		}
		return true, nil
	})
}

// checkpoint waits for a state that lasts until the scenario's next action. If a late request is due here, it delivers
// that, lets the instances react, and waits for the same state again.
func (c *trial) checkpoint(conditions ...condition) {
	c.t.Helper()
	c.reach(false, conditions)
}

// finish is the last checkpoint.
func (c *trial) finish(conditions ...condition) {
	c.t.Helper()
	c.reach(true, conditions)
}

func (c *trial) reach(last bool, conditions []condition) {
	c.t.Helper()
	c.await(conditions...)
	c.await(func() string {
		if c.plan.hasCutOff() {
			return ""
		}
		return c.poolsIdle(c.busyQueue)
	})
	c.logf("CHECKPOINT")
	released := c.plan.checkpoint(last)
	if !released && !last {
		return
	}
	// Once this request is answered, an instance has replaced the connection that was closed.
	c.repeat(func(ctx context.Context) error {
		_, err := magne.Status(ctx, c.client, "another")
		return err
	})
	c.await(func() string { return c.queuesEmpty(c.ctx, c.busyQueue) }, func() string { return c.poolsIdle(c.busyQueue) })
	c.await(conditions...)
}

const clientError = "the client got an error"

// repeat calls f until it succeeds.
func (c *trial) repeat(f func(context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.ctx, testenv.Timeout)
	defer cancel()
	c.await(func() string {
		if err := f(ctx); err != nil {
			c.note(clientError)
			c.logf("%.300s", err)
			<-time.After(outage / 4) // immediate repeats would only fill the trace
			return err.Error()
		}
		return ""
	})
}

// Send implements magne.Sender.
func (c *trial) Send(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) error {
	return c.client.Send(ctx, queue, m, opts...)
}

// Call implements magne.Caller. It repeats a request that has failed, with the same id, so that a signal counts once.
func (c *trial) Call(_ context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) (result json.RawMessage, err error) {
	c.logf("the client calls %s %s", m.Name, m.Args)
	c.repeat(func(ctx context.Context) error {
		result, err = c.client.Call(ctx, queue, m, opts...)
		return err
	})
	return result, err
}

// record returns a condition on the record of the job whose id has that suffix.
func (c *trial) record(suffix, want string, ok func(jobstore.Record) bool) condition {
	return func() string {
		r, err := c.records.Get(c.ctx, c.id+suffix)
		if err == nil && ok(r) {
			return ""
		}
		text, _ := json.Marshal(r)
		return fmt.Sprintf("got the record %s, want %s (%v)", text, want, err)
	}
}

func (c *trial) is(suffix string, state jobstore.State) condition {
	return c.record(suffix, string(state), func(r jobstore.Record) bool { return r.State == state })
}

func (c *trial) returned(suffix, result string) condition {
	return c.record(suffix, "the result "+result, func(r jobstore.Record) bool {
		return r.State == jobstore.Done && string(r.Result) == `"`+result+`"`
	})
}

func (c *trial) waitsFor(suffix string, kind jobstore.StepKind) condition {
	return c.record(suffix, "one that waits for a "+string(kind), func(r jobstore.Record) bool {
		return r.State == jobstore.Waiting && len(r.WaitsFor) == 1 && r.WaitsFor[0].Kind == kind
	})
}

func (c *trial) happened(event string) condition {
	return func() string {
		if c.count(event) == 0 {
			return "the ledger lacks: " + event
		}
		return ""
	}
}
