package messages

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func TestASearchThatHasFoundItsIDsDoesNotNeedTheStore(t *testing.T) {
	inScene(t, func(s *scene) {
		s.delay("a", time.Hour)
		s.check(s.session.Declare(s.Context(), amqp.QuorumQueue(jobstore.Queue)))
		for id, isIncomplete := range map[string]bool{"a": false, "b": true} {
			scan, err := s.FindDelayed(s.Context(), []string{id}, func(*broker.Delivery, *DelayedMessage) {})
			s.check(err)
			if err := scan.StoreError(); (err != nil) != isIncomplete {
				s.Errorf("%s: got %v, want an error: %v", id, err, isIncomplete)
			}
		}
	})
}

func TestASearchAsksTheStoreAboutManyDelayedMessagesAtOnce(t *testing.T) {
	inScene(t, func(s *scene) {
		var ids []string
		for n := range 20 {
			ids = append(ids, fmt.Sprint("job-", n))
			s.delay(ids[n], 5*time.Hour)
		}
		requests, err := s.session.Consume(s.Context(), broker.Source{Queue: amqp.QuorumQueue(jobstore.Queue), Credit: 100})
		s.check(err)
		var asked atomic.Int32
		go func() {
			for d := range requests.Deliveries() {
				var request struct{ Kwargs job.Report }
				if json.Unmarshal(d.Body, &request) == nil && request.Kwargs.Relate != nil {
					asked.Add(1)
				}
				relations := slices.Repeat([]jobrecord.Relation{jobrecord.OwnJob}, len(request.Kwargs.Relate))
				reply := &broker.Publication{RoutingKey: d.ReplyTo}
				reply.CorrelationID = d.CorrelationID
				reply.Body, _ = json.Marshal(map[string]any{"state": "done", "result": map[string]any{"now": time.Now(), "relations": relations}})
				_ = broker.PublishAndWait(s.Context(), s.session, reply) // Cancel fails without the reply
			}
		}()

		out, err := s.Cancel(s.Context(), &DelayedFilter{IDs: ids}, false)
		s.check(err)
		if *out.Cancelled != len(ids) || asked.Load() != 1 {
			s.Errorf("got %d cancelled jobs after %d requests, want %d after 1", *out.Cancelled, asked.Load(), len(ids))
		}
	})
}
