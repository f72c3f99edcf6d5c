package sendqueue_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func message(queue string) *broker.Publication {
	return &broker.Publication{RoutingKey: queue, Body: []byte("a task")}
}

// picky refuses what is for the queue "full", and knows no queue "none".
type picky struct{ broker.Session }

func (s picky) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	switch p.RoutingKey {
	case "full":
		done(broker.ErrRefused)
	case "none":
		done(broker.ErrUnroutable)
	default:
		return s.Session.Publish(ctx, p, done)
	}
	return nil
}

// TestTogether: what is put together has one answer, when all of it has one. What of it is
// in the spool stays there until the original is acked, and leaves it if that is not.
func TestTogether(t *testing.T) {
	for name, tt := range map[string]struct {
		queues  []string
		err     error
		spooled bool
	}{
		"confirmed":        {queues: []string{"a", "a", "a"}},
		"one is spooled":   {queues: []string{"a", "full", "a"}, spooled: true},
		"one has no queue": {queues: []string{"full", "none", "a"}, err: broker.ErrUnroutable, spooled: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				s, err := spool.Open(spool.Options{Dir: dir})
				if err != nil {
					t.Fatal(err)
				}
				session, err := fakebroker.New().Dial(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				out := sendqueue.New(sendqueue.Options{Spool: s, SpoolAfter: time.Second})
				out.Use(picky{session})
				var list []*broker.Publication
				for _, queue := range tt.queues {
					list = append(list, message(queue))
				}
				answers := make(chan sendqueue.Result, 2)
				if err := out.Put(t.Context(), sendqueue.Batch{Publications: list, Done: func(a sendqueue.Result) { answers <- a }}); err != nil {
					t.Fatal(err)
				}
				a := <-answers
				if !errors.Is(a.Err, tt.err) || (a.Release != nil) != tt.spooled {
					t.Errorf("answered %+v", a)
				}
				if st := s.Stats(); (st.Held == 1) != tt.spooled {
					t.Errorf("the spool: %+v", st)
				}
				if a.Release != nil {
					a.Release(a.Err == nil)
				}
				if late := out.Close(t.Context()); late != 0 {
					t.Errorf("%d were late", late)
				}
				if err := session.Close(t.Context()); err != nil {
					t.Error(err)
				}
				if err := s.Close(); err != nil {
					t.Error(err)
				}
				if st := s.Stats(); st.Held != 0 || (st.Withdrawn == 1) != (tt.spooled && tt.err != nil) || len(answers) > 0 {
					t.Errorf("afterwards the spool is %+v, and there are %d more answers", st, len(answers))
				}
			})
		})
	}
}

// slowTopology takes a fixed time for each step of a declaration, and has no delay queues at first.
type slowTopology struct {
	broker.Session
	step  time.Duration
	asked bool
}

func (s *slowTopology) Apply(ctx context.Context, t broker.Topology) error {
	select {
	case <-time.After(s.step):
	case <-ctx.Done():
		return ctx.Err()
	}
	if !s.asked {
		s.asked = true
		return broker.ErrTopology
	}
	return nil
}

func (*slowTopology) Publish(_ context.Context, _ *broker.Publication, done func(error)) error {
	done(nil)
	return nil
}

func TestASlowDeclarationOfDelayQueuesIsNoStall(t *testing.T) {
	for step, want := range map[time.Duration]string{3 * time.Second: "<nil>", 20 * time.Second: "not published: the broker is not responding"} {
		synctest.Test(t, func(t *testing.T) {
			session, err := fakebroker.New().Dial(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer session.Close(t.Context())
			out := sendqueue.New(sendqueue.Options{Once: true, StallTimeout: 10 * time.Second})
			defer out.Close(t.Context())
			out.Use(&slowTopology{Session: session, step: step})
			p := message("a")
			p.Headers = map[string]any{}
			delayqueue.Postpone(p, "a", time.Now().Add(time.Hour), time.Now())
			answers := make(chan sendqueue.Result, 1)
			if err := out.Put(t.Context(), sendqueue.Batch{Publications: []*broker.Publication{p}, Done: func(a sendqueue.Result) { answers <- a }}); err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint((<-answers).Err); got != want {
				t.Errorf("steps of %v: got %s, want %s", step, got, want)
			}
		})
	}
}
