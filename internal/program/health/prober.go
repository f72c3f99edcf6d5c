package health

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/align"
)

// Answer is the result of one probe of the broker.
type Answer struct {
	At     time.Time        // when the probe began
	Queues map[string]Queue // the probed queues, by name
	Err    error            // why the probe failed; Queues is then empty
}

// Delayed is a special queue name that stands for the sum of all delay queues.
const Delayed = "\x00delayed"

// queue returns the named queue's state, and whether the probe obtained it.
func (a *Answer) queue(name string) (Queue, bool) {
	q, asked := a.Queues[name]
	return q, asked && q.Err == nil
}

// Queue is the state of one queue, as the broker reports it.
type Queue struct {
	Ready     int   // the number of waiting messages
	Consumers int   // the number of consumers, including other programs
	Err       error // why the broker gave no numbers, for example because the queue does not exist
	// Shared is true if the queue may have a single active consumer. Other consumers then receive
	// nothing although messages wait.
	Shared bool
	// At is when the numbers were fetched, if they are older than Answer.At.
	At time.Time
}

// Asker is a connection to the broker, used by one goroutine.
type Asker interface {
	// Queue fetches the state of a queue. It returns only connection errors, after which the Prober
	// closes the connection. Errors of the queue itself are in Queue.Err.
	Queue(ctx context.Context, name string) (Queue, error)
	Close(ctx context.Context)
}

// ProberOptions configure a Prober. Dial and Queues are required; all other fields have defaults.
type ProberOptions struct {
	// Dial opens a connection. It makes one attempt, and its error must not
	// contain a password.
	Dial   func(ctx context.Context) (Asker, error)
	Queues func() []string // returns the names of the queues to probe

	// Every, if not 0, makes Run also probe at that interval, without a call to Ask. Run skips such a
	// probe if Idle is set and returns true; Idle must not block. OnAnswer, if set, is called with every
	// answer, on Run's goroutine.
	Every    time.Duration
	Idle     func() bool
	OnAnswer func(Answer)

	Fresh   time.Duration // how long an answer is reused; 5 s by default
	Wait    time.Duration // the longest time that Ask blocks; 2 s by default
	Timeout time.Duration // the time limit for probing all queues; 5 s by default
	MaxRest time.Duration // the longest backoff after failures, which doubles from Fresh; 1 min by default
	Linger  time.Duration // how long an unused connection stays open; 1 min by default
}

// Prober fetches the lengths and consumer counts of queues from the broker on demand, and caches
// them.
type Prober struct {
	o    ProberOptions
	want chan struct{} // capacity 1; Ask sends, Run receives; never closed
	now  atomic.Pointer[cached]
}

// cached holds the latest answer.
type cached struct {
	Answer
	until    time.Time     // no new probe starts before this time
	replaced chan struct{} // closed by Run when it stores a newer answer
}

var errUnasked = errors.New("no probe has completed yet")

// NewProber returns a Prober. It does nothing until Run is called.
func NewProber(o ProberOptions) *Prober {
	o.Fresh = cmp.Or(o.Fresh, 5*time.Second)
	o.Wait = cmp.Or(o.Wait, 2*time.Second)
	o.Timeout = cmp.Or(o.Timeout, 5*time.Second)
	o.MaxRest = cmp.Or(o.MaxRest, time.Minute)
	o.Linger = cmp.Or(o.Linger, time.Minute)
	p := &Prober{o: o, want: make(chan struct{}, 1)}
	p.now.Store(&cached{Answer: Answer{Err: errUnasked}, replaced: make(chan struct{})})
	return p
}

// Ask returns the latest answer. If that is out of date, Ask requests a probe and waits for the
// result. It returns the old answer if ctx ends or ProberOptions.Wait passes first. It is safe for
// concurrent use.
func (p *Prober) Ask(ctx context.Context) Answer {
	k := p.now.Load()
	if time.Now().Before(k.until) {
		return k.Answer
	}
	select {
	case p.want <- struct{}{}:
	default: // another caller has already requested a probe
	}
	limit := time.NewTimer(p.o.Wait)
	defer limit.Stop()
	select {
	case <-k.replaced:
	case <-limit.C:
	case <-ctx.Done():
	}
	return p.now.Load().Answer
}

// Outdate expires the cached answer, so that the next Ask probes the broker. It does not block.
func (p *Prober) Outdate() {
	k := p.now.Load()
	p.now.CompareAndSwap(k, &cached{Answer: k.Answer, replaced: k.replaced})
}

// Run probes the broker on request until ctx ends, and then returns nil. It may be called again after
// it has returned, but not concurrently.
func (p *Prober) Run(ctx context.Context) error {
	link := &probeConn{o: &p.o}
	defer link.shutdown(ctx)
	linger := time.NewTimer(p.o.Linger)
	defer linger.Stop()
	tick := p.nextTick()
	rest := p.o.Fresh
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-linger.C:
			link.drop(ctx)
			continue
		case <-tick:
			tick = p.nextTick()
			if p.o.Idle != nil && p.o.Idle() {
				continue
			}
		case <-p.want:
		}
		linger.Reset(p.o.Linger)
		old := p.now.Load()
		if time.Now().Before(old.until) {
			continue // the request arrived during the previous probe, whose answer is still fresh
		}
		answer := link.ask(ctx)
		rest = min(2*rest, p.o.MaxRest)
		if answer.Err == nil {
			rest = p.o.Fresh
		}
		p.now.Store(&cached{Answer: answer, until: time.Now().Add(rest), replaced: make(chan struct{})})
		close(old.replaced)
		if p.o.OnAnswer != nil && ctx.Err() == nil {
			p.o.OnAnswer(answer)
		}
	}
}

// nextTick returns a channel that receives once, within ProberOptions.Every, or nil if that is not set.
func (p *Prober) nextTick() <-chan time.Time {
	if p.o.Every <= 0 {
		return nil
	}
	return align.Within(p.o.Every)
}

// probeConn is the Prober's broker connection, which is opened when first needed.
type probeConn struct {
	o  *ProberOptions
	to Asker
}

func (l *probeConn) ask(ctx context.Context) Answer {
	ctx, cancel := context.WithTimeoutCause(ctx, l.o.Timeout, errors.New("no response within "+l.o.Timeout.String()))
	defer cancel()
	a := Answer{At: time.Now()}
	if l.to == nil {
		if l.to, a.Err = l.o.Dial(ctx); a.Err != nil {
			l.to = nil
			return a
		}
	}
	queues := map[string]Queue{}
	for _, name := range l.o.Queues() {
		q, err := l.to.Queue(ctx, name)
		if err != nil {
			l.drop(ctx)
			a.Err = err
			return a
		}
		queues[name] = q
	}
	a.Queues = queues
	return a
}

// closeTimeout is how long Run waits at exit for the connection to close cleanly. The broker logs a
// warning for a connection that is cut.
const closeTimeout = time.Second / 2

// shutdown closes the connection although ctx has already ended.
func (l *probeConn) shutdown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	l.drop(ctx)
}

func (l *probeConn) drop(ctx context.Context) {
	if l.to != nil {
		l.to.Close(ctx)
		l.to = nil
	}
}
