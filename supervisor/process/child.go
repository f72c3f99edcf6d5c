package process

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// child is one process of a slot: what its actor and the goroutines around the
// process share. The actor calls the methods in here, none of which blocks; the
// goroutines are in child_run.go.
type child struct {
	in         *incarnation
	key        int
	generation int64
	opts       *Options
	began      time.Time // when it was asked for
	redact     *redactor
	marks      marks
	lines      *lineLog
	log        *slog.Logger

	ctx    context.Context // its end is a KILL, also before there is a process
	cancel context.CancelFunc
	out    chan outgoing   // to the writer; never closed
	credit chan *mwp.Frame // room for a frame in the actor's mailbox: the reader receives, the actor sends it back
	dead   chan struct{}   // closed when the process is: the writer has nothing left to do

	proc     atomic.Pointer[osproc.Proc]
	head     atomic.Pointer[call] // the oldest task that runs; nil: none
	tasks    []atomic.Pointer[call]
	step     atomic.Pointer[string]
	progress atomic.Pointer[mwp.Frame]
	wchan    atomic.Pointer[string]
	phase    atomic.Int32 // childBooting, ...
	rss      atomic.Int64
	cpu      atomic.Int64 // in tenths of a percent
	unlogged atomic.Int64 // log frames over the rate

	// The actor's own.
	sampled time.Time // when the last sample was taken
	used    time.Duration
}

// What a child shows of its life.
const (
	childBooting int32 = iota
	childReady
	childDraining
	childStopping
)

// outgoing is a frame for a process, and a signal to follow it. Without a frame it asks the
// writer to take back the tasks that the process has not read.
type outgoing struct {
	frame  *mwp.Frame
	signal syscall.Signal
}

// mailboxShare is how many frames of a process may wait in the actor's mailbox.
// Then nothing more is read, and a process that floods us waits in its write.
const mailboxShare = 64

// newChild makes a child without a process.
func newChild(in *incarnation, key int, o *Options) *child {
	s := in.slot
	c := &child{
		in: in, key: key, generation: s.generation.Add(1), opts: o, began: time.Now(), redact: newRedactor(o.Secrets),
		log:    o.Logger.With("pool", o.Pool, "slot", s.id),
		out:    make(chan outgoing, 2*(o.Pipeline+o.Ahead)+16),
		credit: make(chan *mwp.Frame, mailboxShare),
		dead:   make(chan struct{}),
		tasks:  make([]atomic.Pointer[call], o.Pipeline+o.Ahead),
	}
	for range mailboxShare {
		c.credit <- new(mwp.Frame)
	}
	c.lines = newLineLog(c.log, c.redact, o.Log.Parse)
	if o.Concurrency == 1 {
		c.lines.task = c.task
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// task is the id of the task that has printed a line. Not every worker marks its lines, but
// those of the task before have been read when the next one has run for a while.
func (c *child) task(mark string) string {
	id := c.marks.printed(mark)
	if t := c.head.Load(); id == "" && t != nil && time.Since(t.began) > linesRead {
		return t.id
	}
	return id
}

// spec is the process with what the protocol needs.
func (c *child) spec() osproc.Spec {
	s := c.opts.Spec
	in, out := mwp.FdIn, mwp.FdOut
	if s.Transport == osproc.Stdio {
		in, out = 0, 1
	}
	cookie := make([]byte, 16)
	_, _ = rand.Read(cookie) // it never fails
	ours := []string{
		mwp.EnvProto + "=" + strconv.Itoa(mwp.Proto), mwp.EnvFdIn + "=" + strconv.Itoa(in), mwp.EnvFdOut + "=" + strconv.Itoa(out),
		mwp.EnvPool + "=" + c.opts.Pool, mwp.EnvSlot + "=" + c.in.slot.id,
		mwp.EnvGen + "=" + strconv.FormatInt(c.generation, 10), mwp.EnvCookie + "=" + hex.EncodeToString(cookie),
	}
	env := make([]string, 0, len(s.Env))
	for _, v := range s.Env {
		if !reserved(v) {
			env = append(env, v)
		}
	}
	s.Env, s.Own = env, ours
	s.Waiting = func() { c.in.tell(evWaits{c.key, errLoads}) }
	s.Log = c.opts.Log.limits(c.lines.add)
	return s
}

// reserved says that a variable is one that the protocol sets: programs differ in
// which of two with the same name they see.
func reserved(v string) bool {
	name, _, _ := strings.Cut(v, "=")
	switch name {
	case mwp.EnvProto, mwp.EnvFdIn, mwp.EnvFdOut, mwp.EnvPool, mwp.EnvSlot, mwp.EnvGen, mwp.EnvCookie:
		return true
	}
	return false
}

// send queues a frame. A process that reads so little that there is no room left
// hangs.
func (c *child) send(o outgoing) {
	select {
	case c.out <- o:
	default:
		c.in.tell(evBroken{key: c.key, hung: true, err: errFull})
	}
}

func (c *child) welcome(concurrency, said int) {
	c.phase.Store(childReady)
	c.proc.Load().Loaded()
	if said != c.opts.Concurrency {
		c.log.Warn("the program of the workers runs another number of tasks at once than the pool's concurrency: the lower one is used",
			"program", said, "concurrency", c.opts.Concurrency)
	}
	c.send(outgoing{frame: &mwp.Frame{
		Type: mwp.Welcome, Proto: mwp.Proto, Slot: c.in.slot.id, MaxHeader: 64 << 10, MaxBody: c.opts.MaxBody,
		Concurrency: concurrency, Beat: c.opts.Watchdog / 3, Caps: []string{mwp.CapSend},
	}})
}

func (c *child) sendTask(e effTask, now time.Time) {
	e.call.frame.Deadline = e.left
	if c.opts.Concurrency == 1 && e.call.id != "" {
		e.call.frame.Mark = c.marks.of(e.call.id, now)
	}
	c.tasks[e.call.place].Store(e.call)
	c.send(outgoing{frame: &e.call.frame})
}

func (c *child) sendCancel(e effCancel) {
	o := outgoing{frame: &mwp.Frame{Type: mwp.Cancel, ID: e.call.frame.ID, Reason: e.reason}}
	if e.signal {
		o.signal = mwp.CancelSignal
	}
	c.send(o)
}

func (c *child) ping(n uint64) { c.send(outgoing{frame: &mwp.Frame{Type: mwp.Ping, N: n}}) }

func (c *child) drain(left time.Duration) {
	c.phase.Store(childDraining)
	c.send(outgoing{frame: &mwp.Frame{Type: mwp.Drain, Deadline: left}})
}

// stopping is a signal, since a worker whose tasks all run reads no frame.
func (c *child) stopping() {
	_ = c.proc.Load().Signal(mwp.StopSignal) // it is dead, or it works
}

// dump notes where the process hangs and has it write its stacks.
func (c *child) dump(sig syscall.Signal) {
	p := c.proc.Load()
	if p == nil {
		return
	}
	beside(func() {
		where := p.Wchan()
		c.wchan.Store(&where)
	}, func(error) {})
	if sig != 0 {
		_ = p.Signal(sig) // it is dead, or it works
	}
}

// term ends the process by TERM and, after a while, KILL.
func (c *child) term() {
	c.phase.Store(childStopping)
	if p := c.proc.Load(); p != nil {
		p.Terminate(osproc.Ladder{Grace: c.opts.Timeout.KillAfter})
		return
	}
	c.cancel()
}

func (c *child) kill() {
	c.phase.Store(childStopping)
	c.cancel()
}

// abandon ends the process without the actor, which is ending itself.
func (c *child) abandon() { c.cancel() }

// pulls has the process read one task at a time, so that the next ones can be taken back.
func (c *child) pulls() bool {
	p := c.proc.Load()
	return p != nil && p.Packets()
}

// sample reads what the process uses: one read, no allocation.
func (c *child) sample(now time.Time) event {
	p := c.proc.Load()
	if p == nil {
		return nil
	}
	stat, err := p.Stat()
	if err != nil {
		return nil // it is dead
	}
	if since := now.Sub(c.sampled); since >= samplePace/2 { // processor time is counted in ticks
		if !c.sampled.IsZero() {
			c.cpu.Store(int64((stat.CPU - c.used) * 1000 / since))
		}
		c.sampled, c.used = now, stat.CPU
	}
	c.rss.Store(stat.RSS)
	if c.opts.Recycle.MaxRSS <= 0 && c.opts.Recycle.MaxRSSHard <= 0 {
		return nil
	}
	return evSampled{c.key, stat.RSS}
}

// waited is how long the process has waited for a processor; 0 if nobody knows.
func (c *child) waited() time.Duration {
	if p := c.proc.Load(); p != nil {
		return p.Waited()
	}
	return 0
}

// tree looks at the memory of the process and its descendants, which takes a
// while if there are many.
func (c *child) tree() {
	p := c.proc.Load()
	if p == nil {
		return
	}
	beside(func() {
		own, err := p.Stat()
		all, err2 := p.TreeRSS()
		if err != nil || err2 != nil {
			all = 0
		}
		c.in.tell(evTree{c.key, all, own.RSS})
	}, func(error) { c.in.tell(evTree{key: c.key}) })
}
