package actors

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
)

const (
	// subscribeTimeout bounds the declarations and the basic.consume of a pool.
	// Quorum queues are slow to be declared while a cluster elects leaders.
	subscribeTimeout = 30 * time.Second
	cancelTimeout    = 5 * time.Second
	// blockedEvery is how often the broker actor checks whether the broker blocks publishers.
	blockedEvery = 500 * time.Millisecond
)

// brokerActor owns the session with the broker and the consumers on it. It reconnects when the
// session is lost and resubscribes when a consumer is lost. Neither is a crash, so neither counts
// towards a restart limit.
type brokerActor struct {
	connection
	ackTimeout ackTimeout
	sends      *sendqueue.Queue
	pools      *poolList
	intakes    map[*pool]*intake
	retired    map[broker.Consumer]*retiredConsumer
	ready      func() // called when a pool starts consuming or is paused

	unprepared atomic.Pointer[failedPrepare] // the latest failure; written by the goroutine that publishes
}

func (b *brokerActor) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		b.onStarted(ctx.Self())
	case *actor.Stopping:
		b.onStopping()
	case *dial:
		b.onDial(m)
	case *connected:
		b.onConnected(m)
	case *sessionLost:
		b.onSessionLost(m)
	case *sessionBlocked:
		b.onSessionBlocked(m)
	case *routerUp:
		b.onRouterUp(m)
	case *routerDown:
		b.onRouterDown(m)
	case *subscribe:
		b.onSubscribe(m)
	case *subscribed:
		b.onSubscribed(m)
	case *starving:
		b.onStarving(m)
	case *redeclared:
		b.onRedeclared(m)
	case *redeclare:
		b.onRedeclare(m)
	case *declared:
		b.onDeclared(m)
	case *consumerEnded:
		b.onConsumerEnded(m)
	case *intakeChanged:
		b.onIntakeChanged(m)
	case *consumerIdle:
		b.onConsumerIdle(m.consumer)
	case *drainPool:
		b.onDrainPool(m.pool)
	case *forgetPool:
		delete(b.intakes, m.pool)
	case *publish:
		b.onPublish(m)
	case *drain:
		b.onDrain()
	case *closeSession:
		b.onCloseSession(m)
	case *ageTick:
		b.onAgeTick()
	case *isolate:
		b.onIsolate(m)
	case *isolatedEnded:
		b.onIsolatedEnded(m)
	case *crashed:
		panic(m.err)
	}
}

func (b *brokerActor) onStarted(self *actor.PID) {
	b.self = self
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.intakes = map[*pool]*intake{}
	b.retired = map[broker.Consumer]*retiredConsumer{}
	b.dials.Backoff = b.reconnect
	b.offline = b.tellOffline
	b.sends = sendqueue.New(sendqueue.Options{Once: true, Spool: b.spool, SpoolAfter: spoolAfter, ErrClosed: broker.ErrClosed})
	b.status.sends.Store(b.sends)
	b.onDial(&dial{})
	b.checkAgesLater()
}

func (b *brokerActor) onConnected(m *connected) {
	if !b.connection.onConnected(m) {
		return
	}
	session := b.session
	ctx := b.ctx
	over := b.sends.Use(session)
	if b.spool != nil {
		b.own(func() { b.spool.Flush(ctx, session) })
	}
	b.own(func() { b.watchSession(ctx, session, m.epoch, over) })
	if keeper, ok := session.(broker.Keeper); ok {
		b.own(func() { keeper.Keep(ctx, b.pools.unconsumed) })
	}
	for _, in := range b.intakes {
		b.subscribeNow(in)
	}
}

// tellOffline tells the pools that there is no session, and why.
func (b *brokerActor) tellOffline(err error) {
	for _, in := range b.intakes {
		if in.consumer == nil { // a pool with a consumer is notified when that consumer ends
			b.reportOffline(in, err)
		}
	}
}

// onDrain cancels the consumers of jobs. Their buffered deliveries are requeued. The session stays
// open so that running tasks can be acked.
func (b *brokerActor) onDrain() {
	for _, in := range b.intakes {
		if in.pool.isDraining() {
			b.drain(in)
		}
	}
}

func (b *brokerActor) onStopping() {
	b.cancel()
	for _, in := range b.intakes {
		b.closeConsumers(in)
	}
	if b.session != nil {
		b.close(b.session)
	}
	b.own(func() { b.sends.Close(b.ctx) })
}

// closeSoon calls a close function with a short timeout, and ignores its error.
func closeSoon(f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), cancelTimeout)
	defer cancel()
	_ = f(ctx) // unsettled deliveries return to the queue even if closing fails
}
