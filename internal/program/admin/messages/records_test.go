package messages

import (
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/store"
)

func TestAnErrorOfTheStoreLeavesOutTheRequestIDAndIsTemporary(t *testing.T) {
	inScene(t, func(s *scene) {
		requests, err := s.session.Consume(s.Context(), broker.Source{Queue: amqp.QuorumQueue(store.Queue), Credit: 1})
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
