package actors

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/queuemode"
	"github.com/magne-actors/magne-actors/task"
)

// minute is a thirtieth of the ack timeout. It is short, because simulating the fleet for hours takes long.
const minute = 3 * time.Second

// wave is a number of events whose tasks take the same time.
type wave struct {
	events int
	takes  time.Duration
}

// subscriptionCase is a healthy pool of events with its load.
type subscriptionCase struct {
	pool     Pool
	throttle Throttle
	policy   task.Policy
	waves    []wave // each is published when the one before has finished
	backlog  bool   // all waves are published at once
}

// subscriptionResult is what the pool has done to finish all events.
type subscriptionResult struct {
	subscriptions int
	stats         PoolStats
	order         []int
	took          time.Duration
}

func (c subscriptionCase) run(t *testing.T, change func(*broker.Queue)) (r subscriptionResult) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &throttled{T: t}
		b, err := embedded.Open(embedded.Options{ConsumerTimeout: 30 * minute})
		f.check(err)
		defer b.Close()
		session, err := amqp.Local(b.Dial).Dial(t.Context())
		f.check(err)
		defer session.Close(t.Context())

		p := c.pool
		p.Queue = amqp.QuorumQueue("work")
		change(&p.Queue)
		f.check(session.Declare(t.Context(), broker.Queue{Name: "work", Durable: true, Args: p.Queue.Args}))
		f.check(session.Declare(t.Context(), *p.Queue.Dead))
		var mu sync.Mutex
		finished := make(chan struct{}, 10_000)
		p.Events.Task = "t"
		p.Rise = UsualRise
		p.Mux = task.NewMux()
		p.Mux.SetPolicy("t", c.policy)
		p.Mux.Handle("t", task.Func(func(_ context.Context, e struct{ N, Takes int64 }) error {
			mu.Lock()
			r.order = append(r.order, int(e.N))
			mu.Unlock()
			wait(time.Duration(e.Takes))
			finished <- struct{}{}
			return nil
		}))
		var events eventLog
		o := Options{Dialer: amqp.Local(b.Dial), Observe: events.add, AckTimeout: 30 * minute}
		if c.throttle != (Throttle{}) {
			p.Throttle = "api"
			o.Throttles = map[string]Throttle{"api": c.throttle}
		}
		o.Pools = []Pool{withQueue(p)}
		s, err := New(o)
		f.check(err)
		var ended sync.WaitGroup
		defer ended.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ended.Go(func() { s.Run(ctx) })
		<-s.Ready()

		began := time.Now()
		n := 0
		unfinished := 0
		for i, w := range c.waves {
			for range w.events {
				body := `{"N":` + strconv.Itoa(n) + `,"Takes":` + strconv.FormatInt(int64(w.takes), 10) + `}`
				f.check(broker.PublishAndWait(ctx, session, &broker.Publication{RoutingKey: "work", Body: []byte(body)}))
				n++
			}
			unfinished += w.events
			if c.backlog && i < len(c.waves)-1 {
				continue
			}
			for ; unfinished > 0; unfinished-- {
				<-finished
			}
		}
		r.took = time.Since(began)
		wait(time.Minute)
		r.subscriptions = events.count("router:work", EventConsuming)
		r.stats = s.Stats()[0]
	})
	return r
}

func asExisting(q *broker.Queue) { q.Declare = broker.DeclareExisting }

func TestAHealthyPoolKeepsItsSubscription(t *testing.T) {
	mixed := []wave{{300, time.Millisecond}, {20, time.Second}, {300, time.Millisecond}}
	cases := map[string]subscriptionCase{
		"short and long tasks": {pool: Pool{Slots: 4}, waves: mixed},
		"a rate limit":         {pool: Pool{Slots: 50}, throttle: Throttle{Rate: 5, Burst: 5}, waves: []wave{{20, time.Millisecond}, {60, minute}}},
		"a slow rate limit":    {pool: Pool{Slots: 50}, throttle: Throttle{Rate: 6 / minute.Seconds(), Burst: 1}, waves: []wave{{30, minute * 11 / 6}, {30, time.Millisecond}}},
		"a limit of running":   {pool: Pool{Slots: 50}, throttle: Throttle{Running: 3}, waves: mixed},
		"a task's limit":       {pool: Pool{Slots: 4}, policy: task.Policy{MaxRunning: 3}, waves: mixed},
		"fair queuing":         {pool: Pool{Slots: 4, Fair: "task"}, waves: mixed},
		"a rare long task":     {pool: Pool{Slots: 2}, waves: []wave{{1, 26 * minute}}},
	}
	queues := map[string]func(*broker.Queue){
		"existing":               asExisting,
		"passive":                func(q *broker.Queue) { q.Declare = broker.DeclarePassive },
		"single active consumer": func(q *broker.Queue) { q.Args["x-single-active-consumer"] = true },
	}
	for name, c := range cases {
		for kind, change := range queues {
			if kind != "existing" && name != "short and long tasks" { // the other cases do not depend on the kind
				continue
			}
			t.Run(name+"/"+kind, func(t *testing.T) {
				r := c.run(t, change)
				if r.subscriptions != 1 || r.stats.Requeued+r.stats.Lost != 0 {
					t.Errorf("got %d subscriptions, %d requeued and %d lost, want 1, 0 and 0", r.subscriptions, r.stats.Requeued, r.stats.Lost)
				}
				defers := c.pool.Fair != "" || c.policy != task.Policy{}
				if !defers && r.stats.Delivered != int64(len(r.order)) {
					t.Errorf("got %d deliveries of %d events", r.stats.Delivered, len(r.order))
				}
			})
		}
	}
	t.Run("any other pool adapts its prefetch", func(t *testing.T) {
		if r := cases["short and long tasks"].run(t, func(*broker.Queue) {}); r.subscriptions < 2 {
			t.Errorf("got %d subscriptions, want more", r.subscriptions)
		}
	})
}

func TestAFixedPrefetchKeepsTheOrder(t *testing.T) {
	for name, c := range map[string]subscriptionCase{
		"one task at a time": {pool: Pool{Slots: 1}, waves: []wave{{4, 12 * minute}}},
		"a slow rate limit":  {pool: Pool{Slots: 50}, throttle: Throttle{Rate: 1 / minute.Seconds(), Burst: 1}, waves: []wave{{20, time.Millisecond}}},
		"set watermarks":     {pool: Pool{Slots: 1, High: 4}, waves: []wave{{8, 2 * minute}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := c.run(t, asExisting)
			if r.subscriptions != 1 || r.stats.Delivered != int64(len(r.order)) || !slices.IsSorted(r.order) {
				t.Errorf("got %d subscriptions, %d deliveries and the order %v, want one of each event, in order", r.subscriptions, r.stats.Delivered, r.order)
			}
		})
	}
}

func TestLongTasksLowerAFixedPrefetch(t *testing.T) {
	r := subscriptionCase{pool: Pool{Slots: 2}, waves: []wave{{12, 14 * minute}}}.run(t, asExisting)
	if r.subscriptions != 2 || r.stats.High != 2 || len(r.order) != 12 {
		t.Errorf("got %d subscriptions, high %d and %d runs, want 2, 2 and 12", r.subscriptions, r.stats.High, len(r.order))
	}
}

// backlogOf returns a pool with two slots, and a backlog of events that take those numbers of minutes.
func backlogOf(minutes ...time.Duration) subscriptionCase {
	c := subscriptionCase{pool: Pool{Slots: 2}, backlog: true}
	for _, n := range minutes {
		c.waves = append(c.waves, wave{1, n * minute})
	}
	return c
}

func asOwn(*broker.Queue) {}

func withOneReturn(q *broker.Queue) {
	asExisting(q)
	q.Args["x-delivery-limit"] = int64(1)
}

func TestJobsOfUpTo25MinutesRunOnce(t *testing.T) {
	for name, c := range map[string]subscriptionCase{
		"13 and 19 minutes":  backlogOf(13, 13, 19, 19, 12, 12, 19, 19),
		"14 and 25 minutes":  backlogOf(14, 14, 25, 25),
		"25 minutes":         backlogOf(25, 25, 25, 25, 25, 25),
		"at different times": backlogOf(25, 3, 22, 25, 16, 25, 25),
	} {
		for kind, change := range map[string]func(*broker.Queue){"own queue": asOwn, "delivery limit of 1": withOneReturn} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				r := c.run(t, change)
				if want := len(c.waves); len(r.order) != want || r.stats.Acked != int64(want) || r.stats.Lost != 0 {
					t.Errorf("got the runs %v, %d acks and %d timeouts, want one run and ack of each event", r.order, r.stats.Acked, r.stats.Lost)
				}
			})
		}
	}
}

func TestEventsOfUpTo9MinutesAreNotReturned(t *testing.T) {
	for name, c := range map[string]subscriptionCase{
		"5 minutes":          backlogOf(5, 5, 5, 5, 5, 5, 5, 5),
		"9 minutes":          backlogOf(9, 9, 9, 9, 9, 9, 9, 9),
		"at different times": backlogOf(8, 9, 9, 9, 9, 9, 9, 9),
	} {
		t.Run(name, func(t *testing.T) {
			if r := c.run(t, withOneReturn); r.subscriptions != 1 || r.stats.Delivered != 8 {
				t.Errorf("got %d subscriptions and %d deliveries, want 1 and 8", r.subscriptions, r.stats.Delivered)
			}
		})
	}
}

func TestJobsThatAlwaysWaitAreNotReturnedEarly(t *testing.T) {
	c := backlogOf(26, 0, 0)
	c.pool = Pool{Slots: 1, High: 2}
	if r := c.run(t, asOwn); r.subscriptions != 2 {
		t.Errorf("got %d subscriptions, want 2", r.subscriptions)
	}
}

func TestOneLongTaskDoesNotLowerAFixedPrefetch(t *testing.T) {
	r := subscriptionCase{pool: Pool{Slots: 2}, waves: []wave{{1, 29 * minute}}}.run(t, asExisting)
	if r.subscriptions != 2 || r.stats.High != 4 {
		t.Errorf("got %d subscriptions and high %d, want 2 and 4", r.subscriptions, r.stats.High)
	}
}

func TestLongTasksGetTheirWholeRateWithAFixedPrefetch(t *testing.T) {
	c := subscriptionCase{pool: Pool{Slots: 50}, throttle: Throttle{Rate: 1 / minute.Seconds(), Burst: 1}, waves: []wave{{40, 12 * minute}}}
	if r := c.run(t, asExisting); r.took > 55*minute {
		t.Errorf("got %v for 40 starts and one task, want %v", r.took, 52*minute)
	}
}

func TestAFixedPrefetchFollowsScale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := amqp.QuorumQueue("work")
		asExisting(&q)
		r := start(t, Pool{Queue: q, Rise: UsualRise, Mux: naps(time.Millisecond)})
		for _, c := range []struct{ workers, high int }{{4, queuemode.FixedPrefetch(4)}, {1, 1}} {
			r.expect(r.system.Scale(t.Context(), "work", c.workers))
			if got := r.stats().High; got != int64(c.high) {
				t.Errorf("got the high watermark %d for %d workers, want %d", got, c.workers, c.high)
			}
		}
		r.expect(r.finish())
	})
}
