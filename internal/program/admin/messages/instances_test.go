package messages

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// These are the times for which a fake instance does not reply.
const (
	busy   = 5 * time.Second
	frozen = time.Hour
)

type object = map[string]any

// serve consumes a queue at once, and begins to reply to its requests after stall.
func (s *scene) serve(queue string, stall time.Duration, reply func(*broker.Delivery) object) {
	consumer, err := s.session.Consume(s.Context(), broker.Source{Queue: broker.Queue{Name: queue, Durable: true}, Credit: 100})
	s.check(err)
	// Goroutines: replies; ends with the session or the test.
	go func() {
		if stall > 0 && wait(s.Context(), stall) != nil {
			return
		}
		for d := range consumer.Deliveries() {
			p := &broker.Publication{Exchange: d.Exchange, RoutingKey: d.ReplyTo}
			p.CorrelationID = d.CorrelationID
			p.Body, _ = json.Marshal(reply(d))
			_ = broker.PublishAndWait(s.Context(), s.session, p) // the client may have left
		}
	}()
}

func (s *scene) took(began time.Time, want time.Duration) {
	s.Helper()
	if got := time.Since(began).Round(time.Second); got != want {
		s.Errorf("got a wait of %v, want %v", got, want)
	}
}

// fakeMember is the only member of a fleet, and has the job store.
type fakeMember struct {
	stopped bool
	stall   time.Duration
	refusal string
}

func (m fakeMember) join(s *scene) {
	s.check(s.session.Apply(s.Context(), fleet.Topology()))
	if m.stopped {
		return
	}
	s.serve("inbox", m.stall, func(*broker.Delivery) object {
		return object{"v": 1, "id": "a", "members": object{"a": object{}}, "error": m.refusal, "result": fleet.DeferredResult{HasStore: true}}
	})
	s.check(s.session.Apply(s.Context(), broker.Topology{Bindings: []broker.Binding{{Exchange: fleet.Exchange, Key: "all", Queue: "inbox"}}}))
}

func (s *scene) findsBacklog() (bool, error) {
	s.serve(jobstore.Queue, 0, func(*broker.Delivery) object {
		return object{"v": 1, "state": job.Done, "result": object{"now": time.Now(), "has_backlog": true}}
	})
	r := s.openRecords(s.Context())
	defer func() { s.check(r.close(s.Context())) }()
	in := &instances{dialer: s.opts.Dialer}
	defer in.close(s.Context())
	b, err := s.openBacklog(s.Context(), r, in, "work")
	return b != nil, err
}

func TestRequestsToTheFleetWaitOnlyForAConnectedMember(t *testing.T) {
	for name, c := range map[string]struct {
		member   fakeMember
		succeeds bool
		wait     time.Duration
	}{
		"healthy":  {fakeMember{}, true, 0},
		"busy":     {fakeMember{stall: busy}, true, busy},
		"frozen":   {fakeMember{stall: frozen}, false, storeTimeout},
		"stopped":  {fakeMember{stopped: true}, false, 0},
		"refusing": {fakeMember{refusal: "unknown command"}, false, 0},
	} {
		t.Run("quotas/"+name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				c.member.join(s)
				defer s.took(time.Now(), c.wait)
				if _, err := s.askLeader(s.Context(), fleet.Command{Op: fleet.OpAddUsed}); (err == nil) != c.succeeds {
					s.Errorf("got %v, want success: %v", err, c.succeeds)
				}
			})
		})
		t.Run("backlog/"+name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				c.member.join(s)
				defer s.took(time.Now(), c.wait)
				if found, err := s.findsBacklog(); found != c.succeeds || (err == nil) != c.succeeds {
					s.Errorf("got %v, %v, want success: %v", found, err, c.succeeds)
				}
			})
		})
	}
}
