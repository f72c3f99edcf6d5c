package messages

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func TestAnErrorOfTheStoreLeavesOutTheRequestIDAndIsTemporary(t *testing.T) {
	inScene(t, func(s *scene) {
		requests, err := s.session.Consume(s.Context(), broker.Source{Queue: amqp.QuorumQueue(jobstore.Queue), Credit: 1})
		s.check(err)
		failure := make(chan error, 1)
		go func() {
			r := s.openRecords(s.Context())
			failure <- r.close(s.Context())
		}()

		request := <-requests.Deliveries()
		reply := &broker.Publication{
			RoutingKey: request.ReplyTo,
			Body:       []byte(`{"state": "failed", "error": {"kind": "store_unavailable", "message": "disk full"}}`),
		}
		reply.CorrelationID = request.CorrelationID
		s.publish(reply)

		err = <-failure
		const want = "the request to the job store has failed: store_unavailable: disk full"
		if err == nil || err.Error() != want {
			s.Errorf("got %v, want %s", err, want)
		}
		if !isStalled(err) {
			s.Error("got a permanent error, want a temporary one")
		}
	})
}

func TestRescheduleReportsThePresentByTheClockOfTheDatabase(t *testing.T) {
	for name, c := range map[string]struct{ ahead, in, want time.Duration }{
		"the past":                   {in: -time.Hour},
		"now, with a clock ahead":    {ahead: time.Minute, want: time.Minute},
		"now, with a clock behind":   {ahead: -time.Minute, want: -time.Minute},
		"soon, with a clock ahead":   {ahead: time.Minute, in: 10 * time.Second, want: time.Minute},
		"later, with a clock ahead":  {ahead: time.Minute, in: time.Hour, want: time.Hour},
		"later, with a clock behind": {ahead: -time.Minute, in: time.Hour, want: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.delay("a", 5*time.Hour)
				requests, err := s.session.Consume(s.Context(), broker.Source{Queue: amqp.QuorumQueue(jobstore.Queue), Credit: 10})
				s.check(err)
				now := time.Now()
				reported := make(chan time.Time, 10)
				go func() {
					for d := range requests.Deliveries() {
						var request struct{ Kwargs job.Report }
						if json.Unmarshal(d.Body, &request) == nil && request.Kwargs.Rescheduled != nil {
							reported <- request.Kwargs.Due
						}
						reply := &broker.Publication{RoutingKey: d.ReplyTo}
						reply.CorrelationID = d.CorrelationID
						reply.Body = fmt.Appendf(nil, `{"state": "done", "result": {"now": %q}}`, now.Add(c.ahead).Format(time.RFC3339))
						_ = broker.PublishAndWait(s.Context(), s.session, reply) // Reschedule fails without the reply
					}
				}()

				_, err = s.Reschedule(s.Context(), &DelayedFilter{IDs: []string{"a"}}, now.Add(c.in), false)
				s.check(err)
				if got := (<-reported).Sub(now); got != c.want {
					s.Errorf("got a due time in %v, want %v", got, c.want)
				}
			})
		})
	}
}
