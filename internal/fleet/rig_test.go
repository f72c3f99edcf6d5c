package fleet

import (
	"context"
	"encoding/json"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/task"
)

// rig is a broker with the queue "work", in a bubble, and members that can be hurt.
type rig struct {
	*testing.T
	broker  *embedded.Broker
	faults  embedded.Faults
	session broker.Session
	work    broker.Consumer
	nodes   []*node
	skew    atomic.Int64 // of all wall clocks

	allSchedules bool // in the offers of the nodes that start from now on
}

func inBubble(t *testing.T, test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t}
		r.broker = must(embedded.Open(embedded.Options{Faults: &r.faults}))
		r.session = must(r.dialer().Dial(t.Context()))
		r.work = must(r.session.Consume(t.Context(), broker.Source{Queue: broker.Queue{Name: "work", Durable: true}, Credit: 1000}))
		defer func() {
			for _, n := range slices.Clone(r.nodes) {
				r.stop(n)
			}
			r.session.Close(t.Context())
			r.broker.Close()
			r.pass(time.Minute) // for what is still frozen
		}()
		test(r)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r *rig) dialer() amqp.Dialer { return amqp.Local(r.broker.Dial) }

func (*rig) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// fired takes the tasks that have come since the last call.
func (r *rig) fired() (all []*broker.Delivery) {
	for synctest.Wait(); len(r.work.Deliveries()) > 0; synctest.Wait() {
		d := <-r.work.Deliveries()
		r.work.Settle(d.Tag, broker.Ack)
		all = append(all, d)
	}
	return all
}

// node is a member with its instance and its network.
type node struct {
	*Member
	offer Offer
	kept  atomic.Pointer[Kept]
	end   context.CancelFunc
	ended chan struct{}
	bytes atomic.Int64 // to and from the broker

	mu          sync.Mutex
	conns       []net.Conn
	cut, frozen time.Time // until when
}

func (n *node) Offer() Offer {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.offer
}

func (n *node) Keep(k Kept) { n.kept.Store(&k) }

// Obey takes a second for each worker.
func (n *node) Obey(_ context.Context, c Command) (any, error) {
	<-time.After(time.Duration(c.Workers) * time.Second)
	return c.Op, nil
}

func every(d time.Duration, args string) task.Schedule {
	return task.Schedule{Name: "tick", Task: "tick", Queue: "work", Every: d, Args: json.RawMessage("[" + args + "]")}
}

func (r *rig) start(name string, schedules ...task.Schedule) *node {
	return r.startWith(Options{Identity: Identity{Name: name}}, schedules...)
}

func (r *rig) startWith(o Options, schedules ...task.Schedule) *node {
	return r.startOffering(o, Offer{Queues: map[string]string{"pool": "work"}, Schedules: define(schedules...)})
}

func define(schedules ...task.Schedule) Definitions {
	all := Definitions{}
	for _, s := range schedules {
		all[s.Name] = must(Define(s, "json"))
	}
	return all
}

// reload replaces the schedules of a running member.
func (n *node) reload(schedules ...task.Schedule) {
	n.mu.Lock()
	n.offer.Schedules = define(schedules...)
	n.mu.Unlock()
	n.Changed()
	synctest.Wait()
}

func (r *rig) startOffering(o Options, offer Offer) *node {
	n := &node{ended: make(chan struct{}), offer: offer}
	n.offer.AllSchedules = r.allSchedules
	o.Instance = n
	o.Clock = func() time.Time {
		n.await(&n.frozen)
		return time.Now().Add(time.Duration(r.skew.Load()))
	}
	o.Dialer = amqp.Local(func(ctx context.Context) (net.Conn, error) { return n.dial(ctx, r.broker) })
	n.Member = New(o)
	ctx, end := context.WithCancel(r.Context())
	n.end, r.nodes = end, append(r.nodes, n)
	go func() {
		defer close(n.ended)
		n.Run(ctx)
	}()
	synctest.Wait()
	return n
}

func (n *node) await(until *time.Time) {
	n.mu.Lock()
	d := time.Until(*until)
	n.mu.Unlock()
	if d > 0 {
		<-time.After(d)
	}
}

func (n *node) dial(ctx context.Context, b *embedded.Broker) (net.Conn, error) {
	far, err := b.Dial(ctx)
	if err != nil {
		return nil, err
	}
	own, near := net.Pipe()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns = append(n.conns, far, near)
	go n.carry(far, near)
	go n.carry(near, far)
	return own, nil
}

// carry is one direction of a network, which delivers late what was sent while it was cut.
func (n *node) carry(from, to net.Conn) {
	onTheWay := make(chan []byte, 1000)
	defer close(onTheWay)
	go func() {
		for chunk := range onTheWay {
			n.await(&n.cut)
			to.Write(chunk)
		}
		n.await(&n.cut)
		to.Close()
	}()
	for buffer := make([]byte, 4096); ; {
		size, err := from.Read(buffer)
		if err != nil {
			return
		}
		n.bytes.Add(int64(size))
		onTheWay <- slices.Clone(buffer[:size])
	}
}

// cutOff lets nothing pass between a member and the broker.
func (n *node) cutOff(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut = time.Now().Add(d)
}

// freeze also halts the member at its next look at the clock, as SIGSTOP would.
func (n *node) freeze(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut, n.frozen = time.Now().Add(d), time.Now().Add(d)
}

func (n *node) disconnect() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.conns {
		c.Close()
	}
}

// kill ends a member without a word.
func (r *rig) kill(n *node) {
	n.disconnect()
	r.stop(n)
}

func (r *rig) stop(n *node) {
	n.end()
	<-n.ended
	r.nodes = slices.DeleteFunc(r.nodes, func(m *node) bool { return m == n })
	synctest.Wait()
}

// newest is the latest state that anybody has heard.
func (r *rig) newest() *state {
	s := emptyState()
	for _, n := range r.nodes {
		n.locked(func() {
			if n.copy.after(s.version) {
				s = n.copy
			}
		})
	}
	return s
}

// leader is who has written that, or nil if it has ended.
func (r *rig) leader() *node {
	id := r.newest().Leader
	if i := slices.IndexFunc(r.nodes, func(n *node) bool { return n.id == id }); i >= 0 {
		return r.nodes[i]
	}
	return nil
}

func (r *rig) all(c Command) *Replies {
	client := must(Dial(r.Context(), r.dialer()))
	defer client.Close(r.Context())
	return must(client.All(r.Context(), c))
}

func (r *rig) decree(c Command) Answer {
	client := must(Dial(r.Context(), r.dialer()))
	defer client.Close(r.Context())
	return must(client.Leader(r.Context(), c))
}
