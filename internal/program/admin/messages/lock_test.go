package messages

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// overlap starts second on another connection when first has read one message. first continues after the pause.
func (s *scene) overlap(first func() error, pause time.Duration, second func(*scene)) {
	var running sync.WaitGroup
	defer running.Wait()
	s.during = func() {
		running.Go(func() {
			s.check(Open(s.Context(), Options{Dialer: s.opts.Dialer}, func(c *Client) error {
				second(&scene{T: s.T, Client: c})
				return nil
			}))
		})
		<-time.After(pause)
	}
	s.check(first())
}

func (s *scene) rescheduleAll() error {
	_, err := s.Reschedule(s.Context(), &DelayedFilter{}, time.Now().Add(time.Hour), false)
	return err
}

func (s *scene) countAll() (int, error) {
	scan, err := s.CountDelayed(s.Context(), &DelayedFilter{})
	if err != nil {
		return 0, err
	}
	return scan.Matched, nil
}

func TestDelayedCommandsWaitForAReschedule(t *testing.T) {
	for name, command := range map[string]func(*scene) (int, error){
		"cancel": (*scene).cancelAll,
		"count":  (*scene).countAll,
		"list": func(s *scene) (n int, err error) {
			_, err = s.ListDelayed(s.Context(), &DelayedFilter{}, func(*broker.Delivery, *DelayedMessage) { n++ })
			return n, err
		},
		"show": func(s *scene) (n int, err error) {
			_, err = s.FindDelayed(s.Context(), []string{"a", "b"}, func(*broker.Delivery, *DelayedMessage) { n++ })
			return n, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.delay("a", 10*time.Minute)
				s.delay("b", 10*time.Minute)
				s.overlap(s.rescheduleAll, 2*delayedLockTimeout, func(other *scene) { other.expect(command, 0, exit.CodeError) })
				s.overlap(s.rescheduleAll, delayedLockTimeout/2, func(other *scene) { other.expect(command, 2, exit.CodeOK) })
			})
		})
	}
}

func TestACommandWaitsForAWebPageOnlyWhileThatHoldsMessages(t *testing.T) {
	inScene(t, func(s *scene) {
		s.delay("a", time.Hour)
		slowPage := func() error {
			_, err := s.readDelayedJobs(s.Context(), func(*broker.Delivery, DelayedJob) { <-time.After(2 * delayedLockTimeout) })
			return err
		}
		s.overlap(slowPage, time.Second, func(other *scene) { other.expect((*scene).cancelAll, 1, exit.CodeOK) })
	})
}

func TestAClosedConnectionHoldsNoLock(t *testing.T) {
	inScene(t, func(s *scene) {
		s.check(Open(s.Context(), s.opts, func(c *Client) error {
			_, err := c.lockDelayed(s.Context())
			return err
		}))
		s.expect((*scene).cancelAll, 0, exit.CodeOK)
	})
}

func TestCommandsWaitForTheReaderOfTheirQueue(t *testing.T) {
	inScene(t, func(s *scene) {
		s.publish(message("work", "a"))
		s.publish(message("work", "b"))
		read := func() error {
			_, err := s.Drop(s.Context(), "work", &dlq.Filter{}, DropOptions{DryRun: true})
			return err
		}
		s.overlap(read, time.Second, func(other *scene) { other.holds("work", "a", "b") })
		s.overlap(read, time.Minute, func(other *scene) {
			other.expect((*scene).purgeWork, 0, exit.CodeError)
			if _, err := other.Delete(s.Context(), []string{"work"}, true, false); !strings.Contains(fmt.Sprint(err), "in use") {
				s.Errorf("delete: got %v, want a queue that is in use", err)
			}
			scan, err := other.ListDead(s.Context(), "work", &dlq.Filter{}, func(*broker.Delivery, *dlq.Letter) {})
			if err != nil || scan.Incomplete() == nil {
				s.Errorf("list: got %+v, %v, want an incomplete scan", scan, err)
			}
			defer s.took(time.Now(), 0)
			other.holds("other")
		})
		s.overlap(read, time.Second, func(other *scene) { other.expect((*scene).purgeWork, 2, exit.CodeOK) })
	})
}
