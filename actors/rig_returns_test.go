package actors

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
)

const (
	returnSlots   = 4
	returnRounds  = 26               // the most returns that can be needed for a dead letter
	returnTimeout = 10 * time.Second // the consumer timeout, where a case has one
	returnSettles = 12 * time.Second // enough to reconnect, and to start the returned jobs
)

type returnSetup struct {
	queueType string
	limit     int32
	lasting   bool // the directory of an instance outlasts its restart
	size      int  // the number of instances
}

// returnRig runs instances on the embedded broker, with the real AMQP client.
type returnRig struct {
	returnSetup
	t         *testing.T
	options   embedded.Options
	instances []*returnInstance
	crashed   chan *returnInstance // the poison message sends; never closed
	released  chan struct{}        // finish closes it, and all jobs then succeed

	mu      sync.Mutex
	broker  *embedded.Broker
	jobs    map[string]*returnJob
	repeats int // runs in a process that had run the job before
}

type returnJob struct {
	takes    time.Duration
	running  int
	finished bool
	latest   *returnInstance // where it started last
}

// returnInstance is one process. The rig's mutex guards the fields after ended.
type returnInstance struct {
	system  *System
	stop    context.CancelFunc
	ended   chan struct{} // closed when Run has returned
	dir     string
	conns   []net.Conn
	killed  bool
	started map[string]bool
}

func newReturnRig(t *testing.T, s returnSetup) *returnRig {
	return &returnRig{
		returnSetup: s, t: t,
		crashed: make(chan *returnInstance, s.size), released: make(chan struct{}), jobs: map[string]*returnJob{},
	}
}

func (r *returnRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *returnRig) start() {
	r.openBroker()
	for range r.size {
		r.instances = append(r.instances, r.startInstance(r.t.TempDir()))
	}
	r.t.Cleanup(func() {
		for _, in := range r.instances {
			<-in.ended
		}
		r.check(r.broker.Close())
	})
}

func (r *returnRig) openBroker() {
	b, err := embedded.Open(r.options)
	r.check(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broker = b
}

func (r *returnRig) startInstance(dir string) *returnInstance {
	ctx, stop := context.WithCancel(r.t.Context())
	in := &returnInstance{stop: stop, ended: make(chan struct{}), dir: dir, started: map[string]bool{}}
	queue := broker.Queue{Name: "work", Durable: true, Dead: &broker.Queue{Name: "dead", Durable: true}}
	if r.queueType == "quorum" {
		queue.Args = quorumQueue(r.limit).Args
	}
	mux := handlers(map[string]task.HandlerFunc{"job": func(ctx context.Context, m *task.Message) error { return r.runJob(ctx, in, m.ID) }})
	var err error
	in.system, err = New(Options{
		Dialer:   amqp.Local(func(ctx context.Context) (net.Conn, error) { return r.dial(ctx, in) }),
		Pools:    []Pool{withQueue(Pool{Queue: queue, Slots: returnSlots, High: 2 * returnSlots, Mux: mux})},
		CrashDir: dir, Shutdown: time.Second, AckTimeout: -1,
	})
	r.check(err)
	go func() {
		defer close(in.ended)
		_ = in.system.Run(ctx) // a killed instance returns an error
	}()
	synctest.Wait()
	return in
}

func (r *returnRig) dial(ctx context.Context, in *returnInstance) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if in.killed {
		return nil, net.ErrClosed
	}
	c, err := r.broker.Dial(ctx)
	if err == nil {
		in.conns = append(in.conns, c)
	}
	return c, err
}

func (r *returnRig) send(name string, n int, takes time.Duration) {
	s, err := amqp.Local(r.broker.Dial).Dial(r.t.Context())
	r.check(err)
	for i := range n {
		p := &broker.Publication{RoutingKey: "work", Body: []byte(`{"task":"job"}`)}
		p.MessageID = fmt.Sprint(name, "-", i)
		p.Persistent = true
		r.mu.Lock()
		r.jobs[p.MessageID] = &returnJob{takes: takes}
		r.mu.Unlock()
		confirmed := make(chan error, 1)
		r.check(s.Publish(r.t.Context(), p, func(err error) { confirmed <- err }))
		r.check(<-confirmed)
	}
	r.check(s.Close(r.t.Context()))
	synctest.Wait()
}

func (r *returnRig) runJob(ctx context.Context, in *returnInstance, id string) (err error) {
	r.mu.Lock()
	j := r.jobs[id]
	j.running++
	j.latest = in
	if in.started[id] {
		r.repeats++
	}
	in.started[id] = true
	r.mu.Unlock()
	select {
	case <-r.released:
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-time.After(j.takes):
		if id == "poison-0" {
			r.kill(in)
			r.crashed <- in
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	j.running--
	if err == nil && !in.killed {
		j.finished = true
	}
	return err
}

func (r *returnRig) busiest() *returnInstance {
	return slices.MaxFunc(r.instances, func(a, b *returnInstance) int {
		return int(a.system.pools.inFlight() - b.system.pools.inFlight())
	})
}

// target follows one job. Interruptions that are spread over all jobs might reach no threshold.
func (r *returnRig) target() *returnInstance {
	r.mu.Lock()
	defer r.mu.Unlock()
	if j := r.jobs["healthy-0"]; j.running == 1 {
		return j.latest
	}
	return r.busiest()
}

// kill has the effect of SIGKILL: nothing that the instance does later reaches the broker or its successor.
func (r *returnRig) kill(in *returnInstance) {
	r.mu.Lock()
	in.killed = true
	before := in.dir
	in.dir += "+"
	if err := os.CopyFS(in.dir, os.DirFS(before)); err != nil {
		r.t.Error(err)
	}
	r.mu.Unlock()
	r.cutConnection(in)
	in.system.Abort()
}

// replace starts the successor of an instance that is ending.
func (r *returnRig) replace(in *returnInstance) {
	<-in.ended
	synctest.Wait()
	if !r.lasting {
		r.check(os.RemoveAll(in.dir))
	}
	r.instances[slices.Index(r.instances, in)] = r.startInstance(in.dir)
}

func (r *returnRig) stopGracefully(in *returnInstance) {
	in.stop()
	r.replace(in)
}

func (r *returnRig) killDuringStop(in *returnInstance) {
	in.stop()
	wait(time.Second / 2)
	r.kill(in)
	r.replace(in)
}

func (r *returnRig) cutConnection(in *returnInstance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range in.conns {
		c.Close()
	}
	in.conns = nil
}

func (r *returnRig) restartBroker(*returnInstance) {
	r.check(r.broker.Close())
	r.openBroker()
}

// finish lets all jobs succeed, and returns the outcome.
func (r *returnRig) finish() returnOutcome {
	r.mu.Lock()
	waits := false
	for _, j := range r.jobs {
		if !j.finished && j.running == 0 {
			waits = true
		}
	}
	r.mu.Unlock()
	close(r.released)
	wait(returnSettles)
	if waits {
		wait(5 * time.Minute)
	}
	got := r.outcome()
	if got == allJobsRun && waits {
		return healthyAreSuspect
	}
	return got
}

// outcome is called when all jobs should have ended.
func (r *returnRig) outcome() returnOutcome {
	dead := r.deadLetters()
	held := r.busiest().system.pools.inFlight()
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, j := range r.jobs {
		if !j.finished && !slices.Contains(dead, id) {
			return returnOutcome(id + " has neither finished nor become a dead letter")
		}
	}
	switch {
	case r.repeats > 0:
		return "a process has run a job twice"
	case held > 0:
		return "a finished job keeps returning"
	case len(dead) == 0:
		return allJobsRun
	case slices.Equal(dead, []string{"poison-0"}):
		return poisonIsDead
	default:
		return healthyAreSuspect
	}
}

func (r *returnRig) deadLetters() (ids []string) {
	s, err := amqp.Local(r.broker.Dial).Dial(r.t.Context())
	r.check(err)
	defer s.Close(r.t.Context())
	c, err := s.Consume(r.t.Context(), broker.Source{Queue: broker.Queue{Name: "dead", Durable: true}, Credit: 100})
	r.check(err)
	for {
		select {
		case d := <-c.Deliveries():
			ids = append(ids, d.MessageID)
			if d.Headers[job.HeaderReason] != reasonInstanceLost {
				r.t.Errorf("got a dead letter with the headers %v, want the reason %s", d.Headers, reasonInstanceLost)
			}
		case <-time.After(time.Second):
			return ids
		}
	}
}
