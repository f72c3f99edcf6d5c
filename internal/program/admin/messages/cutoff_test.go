package messages

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
)

// scene has a broker with the priority queues work, other and dead, and a Client.
type scene struct {
	*testing.T
	*Client
	session broker.Session
	// during is called once, shortly after a command has read its first message.
	during func()
}

func inScene(t *testing.T, test func(*scene)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &scene{T: t}
		b, err := embedded.Open(embedded.Options{})
		s.check(err)
		defer b.Close()
		dialer := amqp.Local(b.Dial)
		s.session, err = dialer.Dial(t.Context())
		s.check(err)
		s.check(Open(t.Context(), Options{Dialer: dialer, NewProgress: func(string) Progress { return s }}, func(c *Client) error {
			s.Client = c
			for _, name := range []string{"work", "other", "dead"} {
				_, err := c.admin.Declare(t.Context(), amqp.QueueSpec{Name: name, Durable: true, Args: map[string]any{"x-max-priority": int64(9)}})
				s.check(err)
			}
			test(s)
			return nil
		}))
		s.check(s.session.Close(t.Context()))
		<-time.After(time.Minute) // for the timers of closed connections
	})
}

func (s *scene) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scene) End() {}

func (s *scene) Show(int, int, string, ...any) {
	if during := s.during; during != nil {
		s.during = nil
		<-time.After(1500 * time.Millisecond)
		during()
	}
}

func message(queue, id string) *broker.Publication {
	p := &broker.Publication{RoutingKey: queue, Body: []byte(`{"task": "t"}`)}
	p.MessageID = id
	p.Headers = map[string]any{}
	return p
}

func (s *scene) publish(p *broker.Publication) {
	s.Helper()
	s.check(broker.PublishAndWait(s.Context(), s.session, p))
}

func (s *scene) delay(id string, wait time.Duration) {
	p := message("work", id)
	s.check(new(delayqueue.Declarer).Declare(s.Context(), s.session, "work", wait))
	delayqueue.Postpone(p, "work", time.Now().Add(wait), time.Now())
	s.publish(p)
}

func (s *scene) fail(id string, priority uint8) {
	p := message("dead", id)
	p.Priority = priority
	p.Headers[job.HeaderReason] = "max_attempts"
	p.Headers[job.HeaderQueue] = "work"
	p.Headers[job.HeaderFirstSeen] = time.Now().UTC().Format(time.RFC3339)
	s.publish(p)
}

func (s *scene) holds(queue string, want ...string) {
	s.Helper()
	var got []string
	_, err := s.ListDead(s.Context(), queue, &dlq.Filter{}, func(_ *broker.Delivery, l *dlq.Letter) { got = append(got, l.ID) })
	if err != nil || !slices.Equal(got, want) {
		s.Errorf("%s: got %v, %v, want %v", queue, got, err, want)
	}
}

func TestADeadLetterThatOvertakesOthersDuringACommandStays(t *testing.T) {
	for name, command := range map[string]func(context.Context, *Client) error{
		"drop": func(ctx context.Context, c *Client) error {
			_, err := c.Drop(ctx, "dead", &dlq.Filter{}, DropOptions{})
			return err
		},
		"replay": func(ctx context.Context, c *Client) error {
			_, err := c.Replay(ctx, DeadQueue{Name: "dead", Work: "work"}, &dlq.Filter{}, ReplayOptions{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				for i := range 5 {
					s.fail(fmt.Sprint("old", i), uint8(i))
				}
				s.during = func() {
					s.fail("urgent", 9)
					s.fail("ordinary", 0)
				}
				s.check(command(s.Context(), s.Client))
				s.holds("dead", "urgent", "ordinary")
			})
		})
	}
}

func TestAJobThatIsDelayedDuringACommandStays(t *testing.T) {
	for name, command := range map[string]func(context.Context, *Client) (*DelayedChange, error){
		"cancel": func(ctx context.Context, c *Client) (*DelayedChange, error) {
			return c.Cancel(ctx, &DelayedFilter{Tasks: []string{"t"}}, false)
		},
		"reschedule": func(ctx context.Context, c *Client) (*DelayedChange, error) {
			return c.Reschedule(ctx, &DelayedFilter{Tasks: []string{"t"}}, time.Now(), false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.delay("old1", time.Hour)
				s.delay("old2", 5*time.Hour)
				s.during = func() { // one of these is in a queue that has not been read yet
					s.delay("new1", 20*time.Minute)
					s.delay("new2", 2*time.Hour)
				}
				out, err := command(s.Context(), s.Client)
				s.check(err)
				left, err := s.CountDelayed(s.Context(), &DelayedFilter{IDs: []string{"new1", "new2"}})
				s.check(err)
				if out.Matched != 2 || left.Matched != 2 {
					s.Errorf("got %d changed and %d new jobs left, want 2 and 2", out.Matched, left.Matched)
				}
			})
		})
	}
}

// A sender whose clock is far ahead must not make its jobs impossible to delete.
func TestATimeInTheFutureProtectsNoMessage(t *testing.T) {
	inScene(t, func(s *scene) {
		p := message("dead", "a")
		p.Priority = 9
		p.Timestamp = time.Now().Add(time.Hour)
		s.publish(p)
		_, err := s.Drop(s.Context(), "dead", &dlq.Filter{}, DropOptions{})
		s.check(err)
		s.holds("dead")
	})
}

func TestADeferredJobCountsFromItsFirstDeferral(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := time.Now()
		began := cutoffNow(0)
		<-time.After(5 * time.Second)
		for _, c := range []struct {
			copies    int64
			firstSeen time.Time
			isNew     bool
		}{{1, before, true}, {2, before, false}, {2, time.Now(), true}} {
			p := message("work", "a")
			p.Headers[delayqueue.HeaderCopies] = c.copies
			p.Headers[delayqueue.HeaderDeferred] = c.copies
			delayqueue.Postpone(p, "work", time.Now().Add(time.Minute), time.Now())
			d := &broker.Delivery{RoutingKey: p.RoutingKey, Properties: p.Properties}
			if got := began.precedesDelay(d, &dlq.Letter{FirstSeen: &c.firstSeen}); got != c.isNew {
				t.Errorf("%+v: got %v", c, got)
			}
		}
	})
}
