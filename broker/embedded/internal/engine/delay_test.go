package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// delayRig is an engine in which the queue "first" holds a message for 10 s, and the queue "second" then
// holds it for 60 s. It ends in the queue "work", which has a TTL of its own.
type delayRig struct {
	*client
	test          *testing.T
	engine        *engine.Engine
	dir           string
	advanceTo     func(time.Duration)
	first, second string
}

func newDelayRig(t *testing.T, prefix string) *delayRig {
	r := &delayRig{test: t, dir: t.TempDir(), first: prefix + "first", second: prefix + "second"}
	r.start()
	r.declare("work", wire.Table{"x-message-ttl": int32(5000)})
	r.declare(r.first, wire.Table{"x-message-ttl": int32(10_000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": r.second})
	r.declare(r.second, wire.Table{"x-message-ttl": int32(60_000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"})
	return r
}

func (r *delayRig) start() {
	r.engine = open(r.test, engine.Options{Dir: r.dir})
	r.client = connect(r.test, r.engine)
}

func withDelayRig(t *testing.T, prefix string, test func(*delayRig)) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r := newDelayRig(t, prefix)
		r.advanceTo = func(at time.Duration) {
			time.Sleep(at - time.Since(began))
			synctest.Wait()
		}
		test(r)
	})
}

func (r *delayRig) stopUntil(at time.Duration) {
	r.close()
	r.must(r.engine.Close())
	r.advanceTo(at)
	r.start()
	synctest.Wait()
}

func (r *delayRig) expectAt(at time.Duration, body string) {
	r.test.Helper()
	r.advanceTo(at - time.Millisecond)
	r.expectQueue("work")
	r.advanceTo(at)
	r.expectQueue("work", body)
}

func TestOverdueMessagesArriveAtOnceAfterAStop(t *testing.T) {
	withDelayRig(t, delayqueue.QueuePrefix, func(r *delayRig) {
		var bodies []string
		for i := range 600 { // more than two batches of dead letters
			bodies = append(bodies, time.Duration(i).String())
		}
		r.publish(r.first, bodies...)
		r.advanceTo(9 * time.Second)
		r.publish(r.second, "ahead")
		r.stopUntil(time.Hour)
		r.expectQueue("work", append([]string{"ahead"}, bodies...)...)
	})
}

func TestStopsDoNotChangeDueTimes(t *testing.T) {
	withDelayRig(t, delayqueue.QueuePrefix, func(r *delayRig) {
		r.publish(r.first, "a")
		r.stopUntil(30 * time.Second)
		r.stopUntil(40 * time.Second)
		r.expectAt(70*time.Second, "a")
	})
}

func TestOtherQueuesStartTheirTTLOnArrival(t *testing.T) {
	withDelayRig(t, "app.", func(r *delayRig) {
		r.publish(r.first, "a")
		r.stopUntil(30 * time.Second)
		r.expectAt(90*time.Second, "a")
	})
}

func TestALateMessageDoesNotWaitForThoseAheadOfIt(t *testing.T) {
	// hold keeps the messages of a queue unacked until the returned function is called.
	hold := func(r *delayRig, queue string) (requeue func()) {
		reader := connect(r.test, r.engine)
		reader.consume(queue, "reader")
		return reader.close
	}
	for name, check := range map[string]func(*delayRig){
		"undisturbed": func(r *delayRig) { r.expectAt(70*time.Second, "late") },
		"after a stop": func(r *delayRig) {
			r.stopUntil(40 * time.Second)
			r.expectAt(70*time.Second, "late")
		},
		"after it was read": func(r *delayRig) {
			hold(r, r.second)()
			r.expectAt(70*time.Second, "late")
		},
		"unacked when it is due": func(r *delayRig) {
			requeue := hold(r, r.second)
			r.advanceTo(75 * time.Second)
			requeue()
			r.expectQueue("work", "late")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDelayRig(t, delayqueue.QueuePrefix, func(r *delayRig) {
				r.publish(r.first, "late")
				requeue := hold(r, r.first)
				r.advanceTo(30 * time.Second)
				r.publish(r.second, "ahead")
				requeue()
				check(r)
				r.expectAt(90*time.Second, "ahead")
			})
		})
	}
}
