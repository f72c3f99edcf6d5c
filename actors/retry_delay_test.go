package actors

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// TestPlace has the decisions about the place of a wait in testdata/place, one a line.
func TestPlace(t *testing.T) {
	delays := map[string]Delay{"auto": DelayAuto, "durable": DelayDurable, "memory": DelayMemory}
	places := map[place]string{nowhere: "nowhere", inProcess: "in the process", onBroker: "on the broker"}
	datadriven.RunTest(t, "testdata/place", func(_ *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		for line := range strings.Lines(d.Input) {
			s := situation{delay: delays[d.Cmd], hold: 2 * time.Second, room: 10, usable: true}
			for word := range strings.FieldsSeq(line) {
				switch word {
				case "full":
					s.held = s.room
				case "unusable":
					s.usable = false
				case "draining":
					s.draining = true
				default:
					s.wait, _ = time.ParseDuration(word)
				}
			}
			fmt.Fprintf(&out, "%s: %s\n", strings.TrimSpace(line), places[s.place()])
		}
		return out.String()
	})
}

// delaySession is a session whose delay queues can be broken.
type delaySession struct {
	broker.Session
	*delayFaults
}

type delayFaults struct {
	applied atomic.Int64 // declarations of all delay queues
	exits   atomic.Int64
	refuse  atomic.Pointer[error] // what Apply answers
	hangs   atomic.Bool           // Apply of all delay queues blocks until its timeout
	slow    atomic.Bool           // each step of a declaration takes 20 s
	hung    atomic.Int64          // how often Apply has blocked
	missing atomic.Bool           // the delay exchanges are missing until they are declared
	exists  atomic.Bool           // the delay queues were declared before the start
}

func (s delaySession) Apply(ctx context.Context, t broker.Topology) error {
	if err := s.refuse.Load(); err != nil {
		return *err
	}
	if len(t.Queues) > 0 && s.hangs.Load() {
		s.hung.Add(1)
		<-ctx.Done()
		return ctx.Err()
	}
	if len(t.Exchanges)+len(t.Queues) > 0 && s.slow.Load() {
		select {
		case <-time.After(20 * time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if len(t.Exchanges) > 0 && len(t.Queues) > 0 { // the first step of a declaration
		s.applied.Add(1)
		s.missing.Store(false)
	} else if len(t.Exchanges)+len(t.Queues) == 0 {
		s.exits.Add(1)
		if s.applied.Load() == 0 && !s.exists.Load() {
			return fmt.Errorf("no exchange %q: %w", delayqueue.DeliverExchange, broker.ErrTopology)
		}
	}
	return s.Session.Apply(ctx, t)
}

func (s delaySession) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	if s.missing.Load() && strings.HasPrefix(p.Exchange, "magne.v1.delay.") {
		done(fmt.Errorf("no exchange %q: %w", p.Exchange, broker.ErrTopology))
		return nil
	}
	return s.Session.Publish(ctx, p, done)
}

// startFailing starts a pool whose task fails until its third attempt, on a broker with
// these faults. The second result tells when its runs have begun.
func startFailing(t *testing.T, faults *delayFaults, pool Pool) (*rig, func() []time.Duration) {
	began, begin := make(chan time.Duration, 1000), time.Now()
	pool.Mux = handlers(map[string]task.HandlerFunc{"t": func(_ context.Context, m *task.Message) error {
		began <- time.Since(begin)
		if m.Attempt < 3 {
			return errors.New("not yet")
		}
		return nil
	}})
	r := start(t, pool, func(o *Options) {
		o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return delaySession{s, faults} }}
	})
	var all []time.Duration
	return r, func() []time.Duration {
		for len(began) > 0 {
			all = append(all, <-began)
		}
		return all
	}
}

func tenSeconds() Retry {
	return Retry{MaxAttempts: 3, Backoff: supervisor.Backoff{Initial: 10 * time.Second, Max: 10 * time.Second}}
}

func (r *rig) lastError() string { return find(r.system.Tree(), "router:work").LastError }

// TestTheLoggedRetryTimeIsTheRealOne: the delay queues round 11m5s up, by a few seconds.
func TestTheLoggedRetryTimeIsTheRealOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		retry := Retry{MaxAttempts: 2, Backoff: supervisor.Backoff{Initial: 665 * time.Second, Max: time.Hour}}
		begin, waited := time.Now(), make(chan time.Duration, 1)
		mux := handlers(map[string]task.HandlerFunc{"t": func(_ context.Context, m *task.Message) error {
			if m.Attempt == 1 {
				return errors.New("not yet")
			}
			waited <- time.Since(begin)
			return nil
		}})
		r := start(t, Pool{Retry: retry, Mux: mux}, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		r.put(1, "t")
		got := <-waited
		synctest.Wait()
		r.expect(r.finish())
		if got != 672*time.Second || !strings.Contains(log.String(), "retry_in=11m12s") {
			t.Errorf("got a retry after %v and the log %s, want 11m12s in both", got, &log)
		}
	})
}

func TestALongRetryDelayUsesTheDelayQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults delayFaults
		r, began := startFailing(t, &faults, Pool{Retry: tenSeconds()})
		r.broker.Put("work", broker.Publication{
			Properties: broker.Properties{MessageID: "7", Expiration: "5000", Headers: map[string]any{"tenant": "a"}}, Body: []byte(`{"task":"t"}`),
		})
		synctest.Wait()
		if r.broker.Delayed() != 1 || r.broker.Unsettled() != 0 || r.stats().InFlight != 0 {
			t.Errorf("%d delayed, %d unsettled, %d in flight", r.broker.Delayed(), r.broker.Unsettled(), r.stats().InFlight)
		}
		r.until("it is done", func() bool { return r.broker.Acked() == 3 })
		if want := []time.Duration{0, 10 * time.Second, 20 * time.Second}; !slices.Equal(began(), want) {
			t.Errorf("runs at %v, want %v", began(), want)
		}
		if faults.applied.Load() != 1 || r.stats().Retried != 2 {
			t.Errorf("the delay queues were declared %d times, %d retries", faults.applied.Load(), r.stats().Retried)
		}
		r.expect(r.finish())
	})
}

func TestExistingDelayQueuesAreNotDeclaredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults delayFaults
		faults.exists.Store(true)
		faults.hangs.Store(true)
		r, began := startFailing(t, &faults, Pool{Retry: tenSeconds()})
		r.put(1, "t")
		r.until("it is done", func() bool { return r.broker.Acked() == 3 })
		if want := []time.Duration{0, 10 * time.Second, 20 * time.Second}; !slices.Equal(began(), want) {
			t.Errorf("got runs at %v, want %v", began(), want)
		}

		// An unroutable retry shows that a part of them is missing.
		faults.hangs.Store(false)
		faults.missing.Store(true)
		r.put(1, "t")
		r.until("it is done", func() bool { return r.broker.Acked() == 6 })
		if n := faults.applied.Load(); n != 1 {
			t.Errorf("got %d declarations of the delay queues, want 1", n)
		}
		r.expect(r.finish())
	})
}

// A policy with message-ttl makes a message leave the delay queues early.
func TestEarlyMessageIsDelayedAgain(t *testing.T) {
	for _, c := range []struct {
		name             string
		delay, due, want time.Duration // in the routing key, in the header, and the start of the task
	}{
		{"early", time.Hour, time.Hour, time.Hour},
		{"on time", time.Hour, 0, 0},
		{"the publisher's clock is a little ahead", time.Hour, 5 * time.Second, 0},
		{"the publisher's clock is far ahead", time.Minute, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, key := delayqueue.Route(c.delay, "work")
			d := &broker.Delivery{Exchange: delayqueue.DeliverExchange, RoutingKey: key, Body: []byte(`{"task":"t"}`)}
			d.Headers = map[string]any{delayqueue.HeaderETA: time.Now().Add(c.due).UTC().Format(delayqueue.ETAFormat)}
			p := &pool{poolConfig: poolConfig{Pool: Pool{MaxBody: 100}}}
			v := unread(p, d, 1)
			if delayed := c.want > 0; v.after != c.want || v.uncounted != delayed || (p.outcomes.early.Load() == 1) != delayed {
				t.Errorf("%s: got %+v, want a delay of %v that uses no attempt", c.name, v, c.want)
			}
		})
	}
}

// A slow declaration delays all waiting copies, and the dead letters behind them, only once.
func TestDelayQueuesThatAreSlowToDeclare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults delayFaults
		faults.hangs.Store(true)
		r, began := startFailing(t, &faults, Pool{Slots: 20, High: 20, Retry: tenSeconds()})
		r.put(20, "t")
		wait(applyTimeout + 9*time.Second)
		if n := faults.hung.Load(); n != 1 {
			t.Errorf("the delay queues were declared %d times, want once", n)
		}
		if got := r.lastError(); !strings.Contains(got, "too slow") || strings.Contains(got, "as a user who may") {
			t.Errorf("the router says %q", got)
		}
		r.until("all are done", func() bool { return r.broker.Acked() == 60 })
		if last, most := began()[59], 3*applyTimeout; last > most {
			t.Errorf("the last run began after %v, want %v", last, most)
		}
		r.expect(r.finish())
	})
}

func TestASlowDeclarationIsFinishedWhileItMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults delayFaults
		faults.slow.Store(true)
		r, _ := startFailing(t, &faults, Pool{Retry: tenSeconds()})
		r.put(1, "t")
		wait(90 * time.Second)
		if got := r.lastError(); got != "" {
			t.Errorf("got the error %q, want none", got)
		}
		r.until("the job is done", func() bool { return r.broker.Acked() == 3 })
		if n := faults.applied.Load(); n != 1 {
			t.Errorf("got %d declarations of the delay queues, want 1", n)
		}
		r.expect(r.finish())
	})
}

// A delayed copy has the headers for its delay. The next copy has none of the headers that the broker has
// added.
func TestADelayedCopy(t *testing.T) {
	now := time.Date(2026, 11, 23, 8, 0, 0, 0, time.UTC)
	p := &pool{poolConfig: poolConfig{Pool: Pool{Queue: broker.Queue{Name: "work"}}}}
	d := &broker.Delivery{Properties: broker.Properties{Expiration: "5000", Headers: map[string]any{
		"x-death": []any{}, "x-first-death-queue": "magne.v1.delay.1.5", delayqueue.HeaderETA: "2026-11-23T07:00:00.000Z", delayqueue.HeaderQueue: "work",
	}}}
	c := nextAttempt(d, p, &disposition{attempt: 1, err: errors.New("x")}, now)
	for name := range c.Headers {
		if strings.HasPrefix(name, "x-death") || strings.HasPrefix(name, "x-first-death") || name == delayqueue.HeaderETA {
			t.Errorf("the copy has the header %s", name)
		}
	}
	routeDelayed(c, 10*time.Second, "work", now)
	delay, queue, ok := delayqueue.Parse(c.RoutingKey)
	if !ok || queue != "work" || delay != 10*time.Second || c.Expiration != "" || c.Headers[delayqueue.HeaderETA] != "2026-11-23T08:00:10.000Z" {
		t.Errorf("to %s with key %s, %v: %v", c.Exchange, c.RoutingKey, delay, c.Headers)
	}
	routeDirect(c, "work", "5000")
	if c.Exchange != "" || c.RoutingKey != "work" || c.Headers[delayqueue.HeaderETA] != nil || c.Expiration != "5000" {
		t.Errorf("back in the queue: %q %q %v", c.Exchange, c.RoutingKey, c.Headers)
	}
}

// At most a tenth of the high watermark waits in memory, so that other jobs can run in the smallest
// pool too. No job runs early, or late by more than one unit of the delay queues.
func TestOnlySomeShortRetryDelaysWaitInMemory(t *testing.T) {
	t.Run("100", func(t *testing.T) { shortWaits(t, 100, 10) })
	t.Run("1", func(t *testing.T) { shortWaits(t, 1, 0) })
}

func shortWaits(t *testing.T, high, held int) {
	synctest.Test(t, func(t *testing.T) {
		var faults delayFaults
		retry := Retry{MaxAttempts: 3, Backoff: supervisor.Backoff{Initial: time.Second, Max: time.Second}}
		r, began := startFailing(t, &faults, Pool{Slots: high, High: high, Retry: retry})
		r.put(100, "t")
		synctest.Wait()
		if n := r.broker.Unsettled(); n != held || r.broker.Delayed() != 100-held {
			t.Errorf("%d unsettled and %d delayed, want %d and the others", n, r.broker.Delayed(), held)
		}
		r.until("all are done", func() bool { return r.broker.Acked() == 300 })
		if last := began()[299]; last < 2*time.Second || last > 2500*time.Millisecond {
			t.Errorf("the last run began after %v", last)
		}
		r.expect(r.finish())
	})
}

func TestRetriesWaitInMemoryWithoutDelayQueues(t *testing.T) {
	for _, declare := range []broker.Declare{broker.DeclareCreate, broker.DeclarePassive} {
		t.Run(fmt.Sprint(declare), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var faults delayFaults
				faults.missing.Store(true)
				faults.refuse.Store(new(fmt.Errorf("declare exchange: %w", broker.ErrForbidden)))
				queue := broker.Queue{Name: "work", Declare: declare, Dead: &broker.Queue{Name: "dead"}}
				r, began := startFailing(t, &faults, Pool{Queue: queue, Slots: 50, High: 50, Retry: tenSeconds()})
				r.put(20, "t")
				synctest.Wait()
				if n := r.broker.Unsettled(); n != 20 || r.broker.Delayed() != 0 {
					t.Errorf("%d unsettled, %d delayed, want all of 20 unsettled", n, r.broker.Delayed())
				}
				wait(5 * time.Second)
				if got := r.lastError(); !strings.Contains(got, "magne-actors topology apply") {
					t.Errorf("the router says %q", got)
				}
				r.until("all are done", func() bool { return r.broker.Acked() == 60 })
				if last := began()[59]; last != 20*time.Second {
					t.Errorf("the last run began after %v, want 20s", last)
				}
				if faults.applied.Load()+faults.exits.Load() != 0 {
					t.Error("something was declared")
				}

				// Once somebody else declares the delay queues, the pool uses them and reports no problem.
				faults.refuse.Store(nil)
				faults.missing.Store(declare == broker.DeclareCreate)
				wait(time.Minute)
				r.put(1, "t")
				wait(5 * time.Second)
				if r.broker.Delayed() != 1 || r.lastError() != "" {
					t.Errorf("%d delayed, the router says %q", r.broker.Delayed(), r.lastError())
				}
				if declare == broker.DeclarePassive && faults.applied.Load() != 0 {
					t.Error("a passive pool has declared something")
				}
				r.until("it is done", func() bool { return r.broker.Acked() == 63 })
				r.expect(r.finish())
			})
		})
	}
}

// If the binding fails, the pool says once what that means for retries.
func TestAPassiveQueueIsBoundToTheDelayQueues(t *testing.T) {
	for _, tt := range []struct {
		name   string
		refuse error
		delay  Delay
		exits  int64
		warns  int
	}{
		{"may bind", nil, DelayAuto, 2, 0},
		{"may not", broker.ErrForbidden, DelayAuto, 0, 1},
		{"may not and insists", broker.ErrForbidden, DelayDurable, 0, 1},
		{"no delay queues", broker.ErrTopology, DelayAuto, 0, 0},
		{"may not and need not", broker.ErrForbidden, DelayMemory, 0, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var faults delayFaults
				if tt.refuse != nil {
					faults.refuse.Store(new(fmt.Errorf("bind queue: %w", tt.refuse)))
				}
				retry := tenSeconds()
				retry.Delay = tt.delay
				queue := broker.Queue{Name: "work", Declare: broker.DeclarePassive, Dead: &broker.Queue{Name: "dead"}}
				var log bytes.Buffer
				mux := handlers(map[string]task.HandlerFunc{"t": func(context.Context, *task.Message) error { return nil }})
				r := start(t, Pool{Queue: queue, Retry: retry, Mux: mux}, func(o *Options) {
					o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return delaySession{s, &faults} }}
					o.Logger = slog.New(slog.NewTextHandler(&log, nil))
				})
				synctest.Wait()
				r.broker.CutConsumers("work")
				r.until("it consumes again", func() bool { return r.broker.Consumers("work") == 1 })
				synctest.Wait()
				r.expect(r.finish())
				warned := strings.Count(log.String(), "magne.v1.dead.magne.v1.deliver")
				if faults.exits.Load() != tt.exits || warned != tt.warns {
					t.Errorf("bound %d times, warned %d times, want %d and %d\n%s", faults.exits.Load(), warned, tt.exits, tt.warns, log.String())
				}
			})
		})
	}
}

// TestDurableInsists: the delivery is kept until the broker takes the copy.
func TestDurableInsists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults delayFaults
		faults.refuse.Store(new(fmt.Errorf("declare exchange: %w", broker.ErrForbidden)))
		retry := tenSeconds()
		retry.Delay = DelayDurable
		r, began := startFailing(t, &faults, Pool{Retry: retry})
		r.put(1, "t")
		wait(10 * time.Minute)
		if len(began()) != 1 || r.broker.Unsettled() != 1 || !strings.Contains(r.lastError(), "topology apply") {
			t.Errorf("%d runs, %d unsettled, the router says %q", len(began()), r.broker.Unsettled(), r.lastError())
		}
		faults.refuse.Store(nil)
		r.until("it is done", func() bool { return r.broker.Acked() == 3 })
		r.expect(r.finish())
	})
}

// The delay queues are declared again when the broker has lost them. The pool's queue is bound again whenever
// it may have been recreated.
func TestDelayQueuesAreDeclaredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults delayFaults
		r, _ := startFailing(t, &faults, Pool{Retry: tenSeconds()})
		r.put(1, "t")
		r.until("it is done", func() bool { return r.broker.Acked() == 3 })
		exits := faults.exits.Load()
		r.broker.CutConsumers("work")
		r.until("it consumes", func() bool { return r.broker.Consumers("work") == 1 })
		synctest.Wait()
		if faults.exits.Load() != exits+1 || faults.applied.Load() != 1 {
			t.Errorf("%d bindings, %d declarations", faults.exits.Load(), faults.applied.Load())
		}
		faults.missing.Store(true)
		r.put(1, "t")
		r.until("it is done", func() bool { return r.broker.Acked() == 6 })
		if faults.applied.Load() != 2 {
			t.Errorf("the delay queues were declared %d times, want twice", faults.applied.Load())
		}
		r.expect(r.finish())
	})
}

// TestMemoryStaysHere: with delay memory, and for a queue that no routing key can name,
// every wait is spent in the process.
func TestMemoryStaysHere(t *testing.T) {
	for _, queue := range []string{"work", "work."} {
		synctest.Test(t, func(t *testing.T) {
			var faults delayFaults
			retry := tenSeconds()
			if queue == "work" {
				retry.Delay = DelayMemory
			}
			r, _ := startFailing(t, &faults, Pool{Name: "work", Queue: broker.Queue{Name: queue, Dead: &broker.Queue{Name: "dead"}}, Retry: retry})
			r.broker.Put(queue, broker.Publication{Body: []byte(`{"task":"t"}`)})
			synctest.Wait()
			if r.broker.Unsettled() != 1 || r.lastError() != "" {
				t.Errorf("%s: %d unsettled, the router says %q", queue, r.broker.Unsettled(), r.lastError())
			}
			r.until("it is done", func() bool { return r.broker.Acked() == 3 })
			if faults.applied.Load()+faults.exits.Load() != 0 {
				t.Errorf("%s: something was declared", queue)
			}
			r.expect(r.finish())
		})
	}
}

// When Run returns, the retry is in the delay queues. A short delay ends with the shutdown.
func TestShutdownKeepsLongRetryDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Slots: 2, Retry: Retry{Backoff: supervisor.Backoff{Initial: time.Second, Max: time.Second}}, Mux: handlers(map[string]task.HandlerFunc{
			"short": func(context.Context, *task.Message) error { wait(time.Second); return errors.New("short") },
			"long":  func(context.Context, *task.Message) error { wait(time.Second); return task.Retry(nil, time.Hour) },
		})})
		r.put(1, "short")
		r.put(1, "long")
		synctest.Wait()
		r.expect(r.finish())
		if r.broker.Len("work") != 1 || r.broker.Delayed() != 1 {
			t.Errorf("%d in the queue, %d delayed, want 1 and 1", r.broker.Len("work"), r.broker.Delayed())
		}
		wait(time.Hour + 10*time.Minute)
		if r.broker.Len("work") != 2 {
			t.Error("the long wait has not ended")
		}
	})
}
