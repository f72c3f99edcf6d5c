package actors

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

// redelivered is a message that has been delivered before.
func redelivered(id, name string) broker.Publication {
	p := broker.Publication{Body: fmt.Appendf(nil, `{"task":%q}`, name)}
	p.MessageID, p.Headers = id, map[string]any{broker.HeaderReturns: int64(0)}
	return p
}

// life is one run of an instance, which ends when a job "poison" has run for its time or after an hour.
type life struct {
	mu       sync.Mutex
	finished []string
	dead     []broker.Publication
	next     string // a copy of the crash log as it was at the crash; empty without a crash
}

// live starts an instance with the crash log in dir, and gives it the jobs. A job's id begins with the
// name of its task. The pool "work" gets the poison messages, and the pool "other" the long jobs.
func live(t *testing.T, dir string, number, slots int, jobs []string) *life {
	t.Helper()
	l, next := new(life), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		run := func(d time.Duration) task.HandlerFunc {
			return func(ctx context.Context, m *task.Message) error {
				err := sleeper(d)(ctx, m)
				l.mu.Lock()
				defer l.mu.Unlock()
				switch {
				case l.next != "" || err != nil:
				case m.Name == "poison":
					l.next, err = next, os.CopyFS(next, os.DirFS(dir))
				default:
					l.finished = append(l.finished, m.ID)
				}
				return err
			}
		}
		mux := handlers(map[string]task.HandlerFunc{"poison": run(1500 * time.Millisecond), "long": run(30 * time.Minute), "nap": run(time.Second)})
		r := start(t, Pool{Slots: slots, Mux: mux}, func(o *Options) {
			o.CrashDir, o.Logger = dir, nil
			o.Pools = append(o.Pools, withQueue(Pool{Queue: broker.Queue{Name: "other", Dead: &broker.Queue{Name: "dead"}}, Slots: slots, Mux: mux}))
		})
		wait(time.Duration(number) * 2 * time.Hour) // each bubble's clock starts at the same time
		for _, id := range jobs {
			name := map[byte]string{'p': "poison", 'l': "long", 'n': "nap"}[id[0]]
			r.broker.Put(map[bool]string{true: "other", false: "work"}[name == "long"], redelivered(id, name))
		}
		wait(time.Hour)
		l.dead = r.broker.Ready("dead")
		r.expect(r.finish())
	})
	return l
}

// Only the poison messages become dead letters, and every other job finishes.
func TestPoisonMessagesAreFound(t *testing.T) {
	for name, c := range map[string]struct {
		slots, crashes int
		jobs           []string
	}{
		"among long jobs":      {8, 8, []string{"long1", "long2", "long3", "poison", "long4", "long5", "long6", "long7"}},
		"three and a long one": {1, 14, []string{"long", "poison1", "poison2", "poison3"}},
	} {
		t.Run(name, func(t *testing.T) {
			if c.slots == 1 {
				testenv.Slow(t) // it needs the most crashes
			}
			dir, jobs := t.TempDir(), c.jobs
			for crashes := 0; dir != ""; crashes++ {
				if crashes > c.crashes {
					t.Fatalf("%v are left after %d crashes", jobs, c.crashes)
				}
				l := live(t, dir, crashes, c.slots, jobs)
				for _, d := range l.dead {
					if d.MessageID[0] != 'p' || d.Headers[job.HeaderReason] != reasonInstanceLost {
						t.Fatalf("got the dead letter %s with the headers %v", d.MessageID, d.Headers)
					}
					l.finished = append(l.finished, d.MessageID)
				}
				dir, jobs = l.next, slices.DeleteFunc(jobs, func(id string) bool { return slices.Contains(l.finished, id) })
			}
			if len(jobs) > 0 {
				t.Errorf("%v have not ended", jobs)
			}
		})
	}
}

// Neither redeliveries nor the counts in the headers of a stored message are evidence of a crash.
func TestRedeliveredMessagesKeepTheirOrderAndAreNotSuspects(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var order []string
		r := start(t, Pool{High: 5, Mux: handlers(map[string]task.HandlerFunc{"nap": func(_ context.Context, m *task.Message) error {
			order = append(order, m.ID)
			wait(time.Minute)
			return nil
		}})}, func(o *Options) { o.CrashDir = dir })
		want := []string{"a", "b", "c", "d", "e", "f"}
		for i, id := range want {
			p := redelivered(id, "nap")
			p.Headers[broker.HeaderReturns], p.Headers[broker.HeaderSuspect] = int64(5-i), true
			r.broker.Put("work", p)
		}
		for range 10 {
			wait(25 * time.Second)
			r.broker.CutSessions()
		}
		wait(time.Hour)
		r.expect(r.finish())
		if s := r.stats(); !slices.Equal(order, want) || s.Requeued+s.DeadLettered+s.Quarantined != 0 {
			t.Errorf("got the order %v, %d requeued, %d dead letters, %d suspects, want %v and none", order, s.Requeued, s.DeadLettered, s.Quarantined, want)
		}
	})
}

func TestAJobThatOutlastsTheConsumerTimeout(t *testing.T) {
	for id, want := range map[string]struct{ runs, dead int }{"id": {1, 0}, "": {maxTimeouts, 1}} {
		synctest.Test(t, func(t *testing.T) {
			var runs atomic.Int64
			r := start(t, Pool{Mux: counted(40*time.Minute, &runs, nil)}, func(o *Options) { o.AckTimeout = -1 })
			r.broker.Put("work", named(id))
			for range 5 {
				wait(30 * time.Minute)
				r.broker.Deny(errors.New("down")) // as if another instance had the message for an hour
				r.broker.CutSessionsFor(broker.ErrAckTimeout)
				wait(time.Hour)
				r.broker.Deny(nil)
			}
			dead := r.broker.Ready("dead")
			if int(runs.Load()) != want.runs || len(dead) != want.dead || want.dead > 0 && dead[0].Headers[job.HeaderReason] != reasonAckTimeout {
				t.Errorf("id %q: got %d runs and the dead letters %v, want %+v", id, runs.Load(), dead, want)
			}
			r.expect(r.finish())
		})
	}
}

// RabbitMQ 4.3 cancels the consumer at its timeout, as it does when a node fails.
func TestCancellationsAtTheSameAgeAreConsumerTimeouts(t *testing.T) {
	for growth, wantDead := range map[time.Duration]int{0: 1, time.Minute: 0} {
		synctest.Test(t, func(t *testing.T) {
			var runs atomic.Int64
			r := start(t, Pool{Mux: counted(10*time.Minute, &runs, nil)})
			r.broker.Put("work", named(""))
			for i := range 2 {
				r.until("the job runs", func() bool { return int(runs.Load()) > i })
				wait(2*time.Minute + time.Duration(i)*growth)
				r.broker.Deny(errors.New("down")) // as if another instance had the message for an hour
				r.broker.CutSessionsFor(broker.ErrCancelled)
				wait(time.Hour)
				r.broker.Deny(nil)
			}
			wait(time.Hour)
			if dead := r.broker.Ready("dead"); len(dead) != wantDead || int(runs.Load()) != 3-wantDead {
				t.Errorf("growth %v: got %d runs and the dead letters %v", growth, runs.Load(), dead)
			}
			r.expect(r.finish())
		})
	}
}
