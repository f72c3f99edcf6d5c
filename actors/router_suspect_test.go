package actors

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/task"
)

func quorumQueue(limit int32) broker.Queue {
	return broker.Queue{Name: "work", Dead: &broker.Queue{Name: "dead"}, Args: map[string]any{"x-queue-type": "quorum", "x-delivery-limit": limit}}
}

// restarts runs one instance after another on the same broker. A job's id is the name of its task, a
// dash and a number. The task "poison" crashes the instance when it has run for its time.
type restarts struct {
	t         *testing.T
	broker    *fakebroker.Broker
	pool      Pool
	durations map[string]time.Duration // of each task
	keepsDir  bool                     // the crash log outlasts a crash
	dir       string
	latency   time.Duration // of publishing

	mu       sync.Mutex
	finished []string
}

func newRestarts(t *testing.T, pool Pool, durations map[string]time.Duration) *restarts {
	return &restarts{t: t, broker: fakebroker.New(), pool: pool, durations: durations, dir: t.TempDir()}
}

func (s *restarts) put(name string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint(name, "-", i))
		s.putID(ids[i])
	}
	return ids
}

func (s *restarts) putID(id string) {
	name, _, _ := strings.Cut(id, "-")
	p := broker.Publication{Body: fmt.Appendf(nil, `{"task":%q}`, name)}
	p.MessageID = id
	s.broker.Put("work", p)
}

// run runs an instance until it crashes, or stops it gracefully after limit. It reports whether the
// instance has crashed.
func (s *restarts) run(limit time.Duration) bool {
	var dead atomic.Bool
	crashed := make(chan struct{})
	dir := s.dir
	s.dir = s.t.TempDir()
	mux := task.NewMux()
	for name, d := range s.durations {
		mux.Handle(name, task.HandlerFunc(func(ctx context.Context, m *task.Message) error {
			err := sleeper(d)(ctx, m)
			s.mu.Lock()
			defer s.mu.Unlock()
			switch {
			case err != nil || dead.Load():
			case name != "poison":
				s.finished = append(s.finished, m.ID)
			default:
				dead.Store(true)
				if s.keepsDir {
					err = os.CopyFS(s.dir, os.DirFS(dir))
				}
				s.broker.Deny(errors.New("the instance has crashed"))
				s.broker.CutSessions()
				close(crashed)
			}
			return err
		}))
	}
	pool := s.pool
	pool.Mux = mux
	r := start(s.t, pool, func(o *Options) {
		o.Dialer = gate{s.broker}
		if s.latency > 0 {
			o.Dialer = wrapDialer{o.Dialer, func(session broker.Session) broker.Session { return slowPublish{session, s.latency} }}
		}
		o.CrashDir = dir
		o.Logger = nil
		o.Shutdown = time.Millisecond
	})
	select {
	case <-crashed:
	case <-time.After(limit):
	}
	r.stop()
	<-r.result
	s.broker.Deny(nil)
	return dead.Load()
}

// untilStable restarts the instance until it has run for a time without a crash. It checks that
// exactly the poison messages are dead letters.
func (s *restarts) untilStable(stable time.Duration, poison, mostCrashes int) {
	s.t.Helper()
	crashes := 0
	for s.run(stable) {
		crashes++
		if crashes > mostCrashes {
			s.t.Errorf("the instance still crashes after %d crashes", mostCrashes)
			return
		}
	}
	s.t.Logf("%d crashes", crashes)
	dead := s.broker.Ready("dead")
	for _, d := range dead {
		if !strings.HasPrefix(d.MessageID, "poison") || d.Headers[job.HeaderReason] != reasonInstanceLost || d.Headers[broker.HeaderSuspect] != nil {
			s.t.Errorf("got the dead letter %s with the headers %v", d.MessageID, d.Headers)
		}
	}
	if len(dead) != poison {
		s.t.Errorf("got %d dead letters, want %d", len(dead), poison)
	}
}

func TestPoisonMessagesAreFoundWithoutACrashLog(t *testing.T) {
	for name, c := range map[string]struct {
		pool                         Pool
		poisonTime, healthyTime      time.Duration
		poison, healthy, mostCrashes int
	}{
		"ahead of a backlog":             {Pool{Slots: 4, High: 16, Queue: quorumQueue(100)}, 70 * time.Millisecond, time.Second, 1, 100, 9},
		"a slow one among slower jobs":   {Pool{Slots: 4, Queue: quorumQueue(100)}, 15 * time.Minute, 17 * time.Minute, 1, 3, 9},
		"among 200 running jobs":         {Pool{Slots: 200, Queue: quorumQueue(100)}, 1300 * time.Millisecond, time.Minute, 1, 199, 15},
		"three at once":                  {Pool{Slots: 8, Queue: quorumQueue(100)}, 70 * time.Millisecond, 3 * time.Second, 3, 20, 20},
		"in a pool that keeps the order": {Pool{Slots: 1, High: 4, Queue: quorumQueue(20)}, time.Millisecond, time.Second, 1, 10, 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newRestarts(t, c.pool, map[string]time.Duration{"poison": c.poisonTime, "healthy": c.healthyTime})
				s.put("poison", c.poison)
				want := s.put("healthy", c.healthy)
				s.untilStable(10*time.Minute+5*c.healthyTime, c.poison, c.mostCrashes)
				slices.Sort(want)
				if got := slices.Sorted(slices.Values(s.finished)); !slices.Equal(got, want) {
					t.Errorf("got the finished jobs %v, want %v", got, want)
				}
			})
		})
	}
}

// slowPublish delays each message, as declaring a delay queue does.
type slowPublish struct {
	broker.Session
	latency time.Duration
}

func (s slowPublish) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	<-time.After(s.latency)
	return s.Session.Publish(ctx, p, done)
}

func TestASuspectRunsAloneOnlyWhenTheOtherSuspectsHaveLeftTheInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRestarts(t, Pool{Slots: 2, Queue: quorumQueue(100)}, map[string]time.Duration{"poison": 50 * time.Millisecond, "healthy": time.Second})
		s.latency = 2 * time.Second
		for _, name := range []string{"poison", "healthy"} {
			p := broker.Publication{Body: fmt.Appendf(nil, `{"task":%q}`, name)}
			p.MessageID = name
			p.Headers = map[string]any{broker.HeaderSuspect: int64(1)} // the next crash makes it a dead letter
			s.broker.Put("work", p)
		}
		s.untilStable(time.Hour, 1, 1)
		if !slices.Equal(s.finished, []string{"healthy"}) {
			t.Errorf("got the finished jobs %v, want the healthy one", s.finished)
		}
	})
}

// The poison message needs longer than a check can last, and other jobs are running at each crash.
func TestASlowPoisonMessageIsFoundOnABusyInstance(t *testing.T) {
	for name, queue := range map[string]broker.Queue{"classic": {}, "quorum": quorumQueue(100)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newRestarts(t, Pool{Slots: 4, Queue: queue}, map[string]time.Duration{"poison": 12 * time.Minute, "healthy": 131 * time.Second})
				s.keepsDir = true
				s.put("poison", 1)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go func() {
					for i := 0; sleeper(time.Minute)(ctx, nil) == nil; i++ {
						s.putID(fmt.Sprint("healthy-", i))
					}
				}()
				s.untilStable(time.Hour, 1, 20)
			})
		})
	}
}

func TestJobsKeepTheirOrderThroughDeployments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRestarts(t, Pool{Slots: 1, Queue: quorumQueue(100)}, map[string]time.Duration{"healthy": time.Minute})
		want := s.put("healthy", 8)
		for range 15 {
			s.run(time.Second)
		}
		s.run(time.Hour)
		if !slices.Equal(s.finished, want) {
			t.Errorf("got the order %v, want %v", s.finished, want)
		}
	})
}

// A broker that accepts no copy must not keep a job from running.
func TestAJobRunsInItsPlaceIfItCannotBeMarkedAsASuspect(t *testing.T) {
	for name, fault := range map[string]func(*fakebroker.Broker){
		"refused": func(b *fakebroker.Broker) { b.Refuse(broker.ErrRefused) },
		"alarm":   func(b *fakebroker.Broker) { b.Block("low on memory") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newRestarts(t, Pool{Slots: 2, Queue: quorumQueue(100)}, map[string]time.Duration{"healthy": 10 * time.Second})
				want := s.put("healthy", 1)
				for range 4 {
					s.run(time.Second)
				}
				fault(s.broker)
				s.run(15 * time.Second)
				if !slices.Equal(s.finished, want) {
					t.Errorf("got the finished jobs %v, want %v", s.finished, want)
				}
			})
		})
	}
}

// The copy arrives after the loss of the consumer that acked the original, which has not run.
func TestAMarkedCopyIsNoDuplicateOfItsOriginal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		b := fakebroker.New()
		p := named("id")
		p.Headers = map[string]any{broker.HeaderSuspect: int64(4)}
		b.Put("work", p)
		crashed, _ := b.Dial(t.Context())
		if _, err := crashed.Consume(t.Context(), broker.Source{Queue: quorumQueue(100), Credit: 1}); err != nil {
			t.Fatal(err)
		}
		b.CutSessions()
		r := start(t, Pool{Slots: 4, Mux: counted(time.Second, &runs, nil)}, func(o *Options) { o.Dialer = b })
		wait(time.Second / 2)
		delayed := b.Delayed()
		b.CutSessions()
		wait(time.Minute)
		if delayed != 1 || runs.Load() != 1 {
			t.Errorf("got %d delayed copies and %d runs, want one of each", delayed, runs.Load())
		}
		r.expect(r.finish())
	})
}

func TestAMarkedCopyRemainsTheSameJob(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: Pool{Queue: quorumQueue(100)}}}
	seed := maphash.MakeSeed()
	for _, headers := range []map[string]any{nil, {
		delayqueue.HeaderCopies: int64(2), delayqueue.HeaderDeferred: int64(2), delayqueue.HeaderLead: int64(500), job.HeaderAttempt: int32(2),
	}} {
		d := &broker.Delivery{Properties: broker.Properties{MessageID: "id", Headers: headers}, Redelivered: true}
		c := markedCopy(d, p, &disposition{dispositionDetails: dispositionDetails{mark: 3}})
		routeDelayed(c, time.Second, "work", time.Now())
		got := &broker.Delivery{Properties: c.Properties}
		if keyOf(got) != keyOf(d) || redelivery.Sum(seed, got) != redelivery.Sum(seed, d) {
			t.Errorf("got another key or hash for the headers %v, want those for %v", got.Headers, headers)
		}
	}
}

// A job with a record is deferred after each crash until its lease has ended, which resets the broker's count.
func TestADeferredJobKeepsItsCountOfReturns(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: Pool{Queue: quorumQueue(100)}}}
	d := &broker.Delivery{Redelivered: true}
	d.Headers = map[string]any{broker.HeaderReturns: int64(2), "x-delivery-count": int64(1), broker.HeaderSuspect: int64(3)}
	c := nextAttempt(d, p, &disposition{reason: reasonBusy, uncounted: true}, time.Now())
	if c.Headers[broker.HeaderReturns] != int64(3) || c.Headers[broker.HeaderSuspect] != int64(3) {
		t.Errorf("a deferred job has the headers %v, want 3 returns and the same mark", c.Headers)
	}
	c = nextAttempt(d, p, &disposition{err: errors.New("failed")}, time.Now())
	if c.Headers[broker.HeaderReturns] != nil || c.Headers[broker.HeaderSuspect] != nil {
		t.Errorf("a retry has the headers %v, want neither returns nor a mark", c.Headers)
	}
}

func TestAClassicQueueWarnsAboutANewCrashDirectory(t *testing.T) {
	warns := func(dir string, q broker.Queue) (warned bool) {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			r := start(t, Pool{Queue: q, Mux: handlers(map[string]task.HandlerFunc{"nap": sleeper(0)})}, func(o *Options) {
				o.CrashDir = dir
				o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			})
			r.expect(r.finish())
			warned = strings.Contains(log.String(), "state_dir")
		})
		return warned
	}
	dir := t.TempDir()
	got := []bool{warns(dir, broker.Queue{}), warns(dir, broker.Queue{}), warns(t.TempDir(), quorumQueue(100))}
	if want := []bool{true, false, false}; !slices.Equal(got, want) {
		t.Errorf("warnings at the first start, at the second, and for a quorum queue: got %v, want %v", got, want)
	}
}
