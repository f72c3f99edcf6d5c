package actors

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/test/steptest"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// This file tests guarantees of the manual about failed jobs. test/README.md lists all guarantees.

// onEmbedded is an option for start. It replaces the fake broker with an embedded one, which knows about
// expiry and blocked publishers.
func onEmbedded(b *embedded.Broker) func(*Options) {
	return func(o *Options) {
		o.Dialer = amqp.Local(b.Dial)
		o.Pools[0].Queue = amqp.QuorumQueue("work")
	}
}

func openEmbedded(t *testing.T, faults *embedded.Faults) *embedded.Broker {
	t.Helper()
	b, err := embedded.Open(embedded.Options{Faults: faults})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

// withSession closes the session after use, because its heartbeats would make long waits slow.
func (r *rig) withSession(b *embedded.Broker, use func(broker.Session)) {
	r.t.Helper()
	s, err := amqp.Local(b.Dial).Dial(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	defer s.Close(r.t.Context())
	use(s)
}

func TestADeadLetterIsKeptWithItsArgumentsErrorAndTraceback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const body = `{"task":"t","args":["ada"]}`
		failure := &process.TaskError{Kind: "KeyError", Message: "no such user", Traceback: "line 17"}
		mux := counted(0, new(atomic.Int64), func(*task.Message) error { return failure })
		b := openEmbedded(t, nil)
		r := start(t, Pool{Retry: Retry{MaxAttempts: 1}, Mux: mux}, onEmbedded(b))
		r.withSession(b, func(s broker.Session) {
			p := &broker.Publication{RoutingKey: "work", Body: []byte(body)}
			p.Expiration = "60000" // the dead letter must not inherit it
			r.expect(broker.PublishAndWait(t.Context(), s, p))
		})
		wait(time.Second)
		r.expect(r.finish())

		wait(40 * 24 * time.Hour)

		r.withSession(b, func(s broker.Session) {
			c, err := s.Consume(t.Context(), broker.Source{Queue: *amqp.QuorumQueue("work").Dead, Credit: 1})
			if err != nil {
				t.Fatal(err)
			}
			select {
			case d := <-c.Deliveries():
				got := []any{string(d.Body), d.Headers[job.HeaderError], d.Headers[job.HeaderTraceback]}
				if diff := cmp.Diff([]any{body, failure.Error(), "line 17"}, got); diff != "" {
					t.Errorf("the dead letter (-want +got):\n%s", diff)
				}
			case <-time.After(time.Second):
				t.Error("the dead letter is gone")
			}
		})
	})
}

func TestFailedJobsStayUnackedAndOthersRunWhilePublishersAreBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults embedded.Faults
		b := openEmbedded(t, &faults)
		r := start(t, Pool{Slots: 4, Retry: Retry{MaxAttempts: 2}, Mux: handlers(map[string]task.HandlerFunc{
			"ok":      sleeper(time.Second),
			"fail":    func(context.Context, *task.Message) error { return errors.New("no") },
			"discard": func(context.Context, *task.Message) error { return task.Discard(errors.New("no")) },
		})}, onEmbedded(b))
		r.expect(r.system.Pause(t.Context(), "work"))
		r.withSession(b, func(s broker.Session) {
			for name := range strings.FieldsSeq("fail discard" + strings.Repeat(" ok", 20)) {
				p := &broker.Publication{RoutingKey: "work", Body: fmt.Appendf(nil, `{"task":%q}`, name)}
				r.expect(broker.PublishAndWait(t.Context(), s, p))
			}
		})

		unblock := faults.BlockPublishers("low on disk")
		r.expect(r.system.Resume(t.Context(), "work"))
		wait(time.Minute)
		if s := r.stats(); s.Acked != 20 || s.InFlight != 2 {
			t.Errorf("got %d successful and %d unacked jobs, want 20 and 2", s.Acked, s.InFlight)
		}

		unblock()
		wait(time.Minute)
		if s := r.stats(); s.DeadLettered != 2 || s.InFlight != 0 {
			t.Errorf("got %d dead letters and %d unacked jobs, want 2 and 0", s.DeadLettered, s.InFlight)
		}
		r.expect(r.finish())
	})
}

func TestByDefaultARetryAfterMoreThanTwoSecondsWaitsOnTheBroker(t *testing.T) {
	for backoff, want := range map[time.Duration]int{2 * time.Second: 0, 2001 * time.Millisecond: 1} {
		synctest.Test(t, func(t *testing.T) {
			retry := Retry{Backoff: supervisor.Backoff{Initial: backoff, Max: backoff}}
			r, _ := startFailing(t, new(delayFaults), Pool{Slots: 10, Retry: retry})
			r.put(1, "t")
			synctest.Wait()
			if got := r.broker.Delayed(); got != want {
				t.Errorf("a backoff of %v: got %d delayed messages, want %d", backoff, got, want)
			}
			r.expect(r.finish())
		})
	}
}

func TestATimeoutUsesUpAnAttemptButAShutdownOrALostConnectionDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := make(chan int, 10)
		pool := Pool{Slots: 2, Timeout: time.Minute, Mux: handlers(map[string]task.HandlerFunc{
			"t": func(ctx context.Context, m *task.Message) error {
				attempts <- m.Attempt
				<-ctx.Done()
				return ctx.Err()
			},
		})}
		wantAttempt := func(after string, want int) {
			if got := <-attempts; got != want {
				t.Errorf("after %s: got attempt %d, want %d", after, got, want)
			}
		}
		first := start(t, pool)
		first.put(1, "t")
		wantAttempt("the send", 1)
		first.broker.CutSessions()
		wantAttempt("a lost connection", 1)
		first.expect(first.finish())
		second := start(t, pool, func(o *Options) { o.Dialer = first.broker })
		wantAttempt("a shutdown", 1)
		wantAttempt("a timeout", 2)
		second.expect(second.finish())
	})
}

func TestEachStepOfAChainHasAllAttemptsAndAReplayContinuesTheChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs steptest.Journal
		var repaired atomic.Bool
		r := start(t, Pool{Retry: Retry{MaxAttempts: 2}, Mux: counted(0, new(atomic.Int64), func(m *task.Message) error {
			runs.Add(fmt.Sprint(m.ID, "#", m.Attempt))
			if repaired.Load() {
				return nil
			}
			if m.ID == "p.2" || m.Attempt == 1 {
				return errors.New("no")
			}
			return nil
		})})
		p := broker.Publication{Body: []byte(`{"task":"t","then":[{"task":"t"},{"task":"t"}]}`)}
		p.MessageID = "p"
		p.ContentType = job.ContentType
		p.Headers = map[string]any{job.HeaderNeeds: "then"}
		r.broker.Put("work", p)
		wait(time.Minute)
		r.holds("dead", "p.2")

		repaired.Store(true)
		dead := r.broker.Ready("dead")[0]
		replay, err := dlq.Replay(&broker.Delivery{Properties: dead.Properties, Body: dead.Body}, "work", 0, time.Now())
		r.expect(err)
		r.broker.Put("work", *replay)
		wait(time.Minute)
		if got, want := runs.String(), "p#1 p#2 p.2#1 p.2#2 p.2#1 p.3#1"; got != want {
			t.Errorf("got the runs %s, want %s", got, want)
		}
		r.expect(r.finish())
	})
}
