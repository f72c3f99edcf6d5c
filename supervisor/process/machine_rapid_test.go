package process

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// slotWorld simulates the processes of a slot's machine. It carries out the effects, tracks which
// processes run and which tasks they hold, and fails the test if an effect violates a guarantee.
type slotWorld struct {
	t        *rapid.T
	m        *machine
	opts     *Options
	now      time.Time
	procs    []*modelProc // running processes, oldest first
	calls    []*modelCall
	requests map[*request]int // number of replies to each request
	asked    []*request
	heads    []*call // the longest-running tasks before the current event
	current  int
	capacity Capacity
	draining bool
	quit     bool

	keyAtRequest map[*request]int // of the newest process when each request was made
}

// modelProc is the simulated state of one process.
type modelProc struct {
	key               int
	spawned, hello    bool
	drained           bool     // it was told to finish
	dumped, term, end bool     // whether SIGTERM and SIGKILL were sent
	closed            bool     // its pipe is closed
	slots             int      // tasks that it runs concurrently
	packets           bool     // tasks can be taken back from its pipe
	taking            []uint64 // for each request to take back: the last task that was written before it
	open              []*call
	issued            uint64
	lastFrame         time.Time
}

type modelCall struct {
	*call
	proc    int // key of the process that has it, or 0
	answers int
	revoked bool
}

func newSlotWorld(t *rapid.T) *slotWorld {
	some := func(label string, values ...int) int { return rapid.SampledFrom(values).Draw(t, label) }
	o := Options{
		Concurrency: some("concurrency", 1, 1, 3), Pipeline: some("pipeline", 0, 1, 2, 5), Ahead: some("ahead", 0, 0, 3),
		Timeout:      Timeout{Soft: time.Duration(some("soft", 0, 2)) * time.Second, Hard: time.Duration(some("hard", 0, 4)) * time.Second},
		Watchdog:     time.Duration(some("watchdog", 0, 3)) * time.Second,
		PingInterval: time.Duration(some("ping", 0, 3)) * time.Second,
		Recycle: Recycle{
			MaxTasks: some("tasks", 0, 1, 5), Lifetime: time.Duration(some("lifetime", 0, 20)) * time.Second,
			MaxRSS: int64(some("rss", 0, 100)), MaxRSSHard: int64(some("rsshard", 0, 200)), Jitter: 0.5,
		},
	}
	o.StopFirst = rapid.Bool().Draw(t, "stop first")
	if rapid.Bool().Draw(t, "dump") {
		o.Timeout.DumpSignal = 3
	}
	w := &slotWorld{t: t, opts: withDefaults(o), now: time.Unix(0, 0), requests: map[*request]int{}, keyAtRequest: map[*request]int{}}
	w.m = newMachine(w.opts, func() float64 { return rapid.Float64Range(0, 0.999).Draw(t, "random") })
	w.m.waited = func(int) time.Duration {
		return time.Duration(rapid.Int64Range(0, int64(time.Minute)).Draw(t, "waited"))
	}
	w.m.enablePackets = func(key int) bool {
		w.proc(key).packets = rapid.Bool().Draw(t, "pulls")
		return w.proc(key).packets
	}
	w.m.pool = w
	w.m.failing.culprits = new(Culprits)
	w.feed(evStart{})
	return w
}

func (w *slotWorld) takeTurn() error {
	return rapid.SampledFrom([]error{nil, nil, errNotItsTurn, errors.New("another does not start")}).Draw(w.t, "turn")
}
func (w *slotWorld) pause() bool        { return rapid.Bool().Draw(w.t, "pause") }
func (w *slotWorld) hasOthers() bool    { return rapid.Bool().Draw(w.t, "others") }
func (w *slotWorld) retriesStart() bool { return rapid.Bool().Draw(w.t, "retry") }

func (w *slotWorld) feed(ev event) {
	w.heads = w.heads[:0]
	for _, p := range w.procs {
		if len(p.open) > 0 {
			w.heads = append(w.heads, p.open[0])
		}
	}
	effects := slices.Clone(w.m.on(ev, w.now))
	for _, e := range effects {
		w.do(e)
	}
	if at := w.m.wake(); !at.IsZero() && !at.After(w.now) {
		w.t.Fatalf("after %T: to be woken at once, for ever", ev)
	}
	fresh := 0
	for _, p := range w.procs {
		if !p.drained && !p.dumped && !p.term && !p.end {
			fresh++
		}
		if most := w.opts.Pipeline + w.opts.Ahead; len(p.open) > most {
			w.t.Fatalf("%d tasks in a worker, at most %d", len(p.open), most)
		}
	}
	if len(w.procs) == 0 && !w.quit && w.m.wake().IsZero() {
		w.t.Fatal("the slot has no process, and will never start one")
	}
	if fresh > 2 {
		w.t.Fatalf("%d workers, of which none is on its way out", fresh)
	}
	cur := w.proc(w.current)
	if fit := cur != nil && cur.hello && !cur.drained && !cur.dumped && !cur.term && !cur.end; w.capacity.Running > 0 && !fit {
		w.t.Fatalf("said to be able: %+v", cur)
	}
}

func (w *slotWorld) proc(key int) *modelProc {
	for _, p := range w.procs {
		if p.key == key {
			return p
		}
	}
	return nil
}

// alive returns the process that an effect refers to, which must be running.
func (w *slotWorld) alive(key int, e effect) *modelProc {
	p := w.proc(key)
	if p == nil {
		w.t.Fatalf("%T of worker %d, which is dead", e, key)
	}
	return p
}

func (w *slotWorld) do(e effect) {
	if _, answer := e.(effResult); w.quit && !answer {
		if _, reply := e.(effReply); !reply {
			w.t.Fatalf("after the end: %T", e)
		}
	}
	switch e := e.(type) {
	case effSpawn:
		if w.draining {
			w.t.Fatal("a spawn while it ends")
		}
		if e.opts.StopFirst && len(w.procs) > 0 {
			w.t.Fatalf("a process starts beside %+v, which must stop first", w.procs[0])
		}
		w.procs = append(w.procs, &modelProc{key: e.key})
	case effWelcome:
		p := w.alive(e.key, e)
		p.hello, p.slots = true, e.concurrency
	case effTask:
		w.task(e)
	case effDrain:
		p := w.alive(e.key, e)
		if !p.hello || p.drained || p.term || p.end {
			w.t.Fatalf("drain: %+v", p)
		}
		p.drained = true
	case effDump:
		p := w.alive(e.key, e)
		if p.dumped || p.term || p.end {
			w.t.Fatalf("dump: %+v", p)
		}
		p.dumped = true
		w.checkNoInterruption(p)
	case effTerm:
		p := w.alive(e.key, e)
		if p.term || p.end {
			w.t.Fatalf("term: %+v", p)
		}
		p.term = true
	case effKill:
		w.alive(e.key, e).end = true
	case effTakeBack:
		p := w.alive(e.key, e)
		if !p.packets || len(p.open) <= p.slots || slices.ContainsFunc(p.open, isLargeCall) {
			w.t.Fatalf("take back: %+v", p)
		}
		p.taking = append(p.taking, p.issued)
	case effCancel, effOverdue, effPing, effRun, effStep, effProgress, effSample, effTree:
		w.about(e)
	case effDied:
		if p := w.alive(e.key, e); len(p.open) > 0 {
			w.t.Fatalf("died with tasks: %+v", p)
		}
		w.procs = slices.DeleteFunc(w.procs, func(p *modelProc) bool { return p.key == e.key })
	case effResult:
		w.answer(e)
	case effReply:
		w.requests[e.req]++
		if p := w.proc(w.current); e.err == nil && (p == nil || !p.hello || p.key <= w.keyAtRequest[e.req]) {
			w.t.Fatalf("a request has succeeded without a ready process that was started after it: %+v", p)
		}
	case effCurrent:
		w.current = e.key
	case effCapacity:
		if w.capacity == e.capacity {
			w.t.Fatalf("told twice: %v", e.capacity)
		}
		w.capacity = e.capacity
	case effBegin, effReady, effCommit, effLateFrame, effOutdate, effNotStarting, effFailing:
	case effQuit:
		if len(w.procs) > 0 {
			w.t.Fatal("quit with living processes")
		}
		w.quit = true
	default:
		w.t.Fatalf("unknown effect %T", e)
	}
}

// checkNoInterruption fails if a process that responds is stopped for one task while it runs another
// that is not overdue.
func (w *slotWorld) checkNoInterruption(p *modelProc) {
	worker := w.m.find(p.key)
	if worker.culprit == nil || w.now.Sub(p.lastFrame) >= silenceLimit {
		return
	}
	for _, c := range worker.tasks.running() {
		if !c.overdue {
			w.t.Fatalf("task %s is interrupted because of task %s", c.name, worker.culprit.name)
		}
	}
}

func (w *slotWorld) about(e effect) {
	switch e := e.(type) {
	case effCancel:
		if p := w.alive(e.key, e); !slices.Contains(p.open, e.call) {
			w.t.Fatal("a cancel of a task that it does not have")
		}
	case effPing:
		if p := w.alive(e.key, e); !p.hello || p.term || len(p.open) > 0 && w.opts.Concurrency == 1 {
			w.t.Fatalf("ping: %+v", p)
		}
	}
}

func (w *slotWorld) task(e effTask) {
	p := w.alive(e.key, e)
	if !p.hello || p.drained || p.dumped || p.term || p.end || p.closed || e.key != w.current || w.draining {
		w.t.Fatalf("a task for %+v", p)
	}
	if len(p.open) >= p.slots && (!p.packets || e.call.large || slices.ContainsFunc(p.open, isLargeCall)) {
		w.t.Fatalf("a task that cannot be taken back is written to a busy process: %+v", p)
	}
	if c := w.model(e.call); c.answers > 0 || c.revoked || w.m.due(c.expires) {
		w.t.Fatalf("a task is written that is answered, cancelled or expired: %+v", c)
	}
	p.issued++
	if e.call.frameID != p.issued {
		w.t.Fatalf("id %d, want %d", e.call.frameID, p.issued)
	}
	p.open = append(p.open, e.call)
	w.model(e.call).proc = p.key
}

func isLargeCall(c *call) bool { return c.large }

func (w *slotWorld) model(c *call) *modelCall {
	i := slices.IndexFunc(w.calls, func(m *modelCall) bool { return m.call == c })
	return w.calls[i]
}

func (w *slotWorld) answer(e effResult) {
	c := w.model(e.call)
	c.answers++
	if c.answers > 1 {
		w.t.Fatalf("a second answer: %v", e.err)
	}
	p := w.proc(c.proc)
	if p == nil {
		if !errors.Is(e.err, ErrNotStarted) {
			w.t.Fatalf("a task that nobody has: %v", e.err)
		}
		return
	}
	i := slices.Index(p.open, e.call)
	if errors.Is(e.err, ErrNotStarted) && slices.Contains(w.heads, e.call) && !e.call.unsent && !errors.Is(e.err, ErrTakenBack) {
		w.t.Fatal("the first one may have been started")
	}
	p.open = slices.Delete(p.open, i, i+1)
}

// step makes one random thing happen.
func (w *slotWorld) step() {
	pick := func(ps []*modelProc) *modelProc { return rapid.SampledFrom(ps).Draw(w.t, "worker") }
	switch n := rapid.IntRange(0, 99).Draw(w.t, "event"); {
	case n < 30:
		w.run()
	case n < 35 && len(w.calls) > 0:
		c := rapid.SampledFrom(w.calls).Draw(w.t, "call")
		c.revoked = true
		w.feed(evRevoke{c.call, rapid.SampledFrom([]string{cancelRevoked, cancelTimeout, cancelShutdown}).Draw(w.t, "reason")})
	case n < 45:
		w.pass(time.Duration(rapid.IntRange(0, 3000).Draw(w.t, "ms")) * time.Millisecond)
	case n < 47 || n > 95:
		r := &request{}
		if rapid.Bool().Draw(w.t, "new options") {
			r.opts = withDefaults(*w.opts)
			r.opts.StopFirst = rapid.Bool().Draw(w.t, "stop first")
		}
		w.keyAtRequest[r] = w.m.keys
		w.requests[r], w.asked = 0, append(w.asked, r)
		w.feed(evRequest{r})
	case n == 47:
		w.feed(evKill{})
	case n < 50 && len(w.asked) > 0 && rapid.Bool().Draw(w.t, "cancel"):
		w.feed(evRequestCancelled{rapid.SampledFrom(w.asked).Draw(w.t, "request")})
	case n == 48 && rapid.IntRange(0, 5).Draw(w.t, "drain") == 0:
		w.drain()
	case len(w.procs) > 0:
		w.worker(pick(w.procs))
	}
}

func (w *slotWorld) run() {
	kind := rapid.IntRange(0, 9).Draw(w.t, "kind")
	c := &modelCall{call: &call{name: fmt.Sprint(len(w.calls) % 2), taskRef: taskRef{id: fmt.Sprint(len(w.calls) % 7)}, retry: kind == 5, offered: kind < 8, large: kind == 7}}
	if kind == 6 {
		c.expires = w.now.Add(time.Duration(rapid.IntRange(0, 2000).Draw(w.t, "expires")) * time.Millisecond)
	}
	w.calls = append(w.calls, c)
	w.feed(evRun{c.call})
}

// checkQueues fails if a task that was offered waits for a process that has stalled.
func (w *slotWorld) checkQueues() {
	cur := w.proc(w.current)
	for _, c := range w.calls {
		if c.proc != 0 || c.answers > 0 {
			continue
		}
		if cur == nil || len(cur.open) < cur.slots {
			w.t.Fatalf("task %s waits in the slot although the process is not busy: %+v", c.name, cur)
		}
		if c.offered && w.m.due(cur.open[cur.slots-1].began.Add(stallTime)) {
			w.t.Fatalf("task %s waits behind a long one: %+v", c.name, cur)
		}
	}
}

// pass advances the time, firing each timer on the way.
func (w *slotWorld) pass(d time.Duration) {
	for end := w.now.Add(d); ; {
		at := w.m.wake()
		if at.IsZero() || at.After(end) {
			w.now = end
			return
		}
		w.now = at
		w.feed(evTime{})
	}
}

func (w *slotWorld) drain() {
	w.draining = true
	w.feed(evDrain{})
}

// worker makes a process take a random action that is possible in its state.
func (w *slotWorld) worker(p *modelProc) {
	frame := func(f mwp.Frame) {
		p.lastFrame = w.now
		w.feed(evFrame{p.key, &f})
	}
	if !p.spawned {
		if rapid.IntRange(0, 9).Draw(w.t, "unborn") == 0 {
			w.feed(evSpawnFailed{p.key, errors.New("no such file")})
			return
		}
		p.spawned = true
		w.feed(evSpawned{p.key})
		return
	}
	n := rapid.IntRange(0, 29).Draw(w.t, "act")
	switch {
	case n == 0:
		w.feed(evExited{key: p.key, exit: osproc.Exit{PID: p.key}})
	case p.closed: // it can only die
	case n == 1:
		p.closed = true
		w.feed(evClosed{p.key, rapid.SampledFrom([]error{nil, &mwp.ProtocolError{What: "garbage"}}).Draw(w.t, "how")})
	case n == 2:
		w.feed(evBroken{p.key, rapid.SampledFrom([]uint64{0, p.issued}).Draw(w.t, "from"), rapid.Bool().Draw(w.t, "hung"), errors.New("broken")})
	case !p.hello && !p.term && !p.end:
		caps := []string{mwp.CapBeat, mwp.CapCancel, mwp.CapPull}[:rapid.IntRange(2, 3).Draw(w.t, "caps")]
		frame(mwp.Frame{Type: mwp.Hello, Proto: 1, Concurrency: rapid.IntRange(1, 3).Draw(w.t, "x"), Caps: caps})
	case !p.hello:
	case n == 3:
		frame(mwp.Frame{Type: mwp.OK, ID: rapid.Uint64Range(1, 5).Draw(w.t, "id")}) // perhaps none of its tasks
	case n == 4:
		frame(mwp.Frame{Type: mwp.Bye})
	case n == 5:
		w.feed(evSampled{p.key, rapid.Int64Range(0, 300).Draw(w.t, "rss")})
	case n == 6:
		w.feed(evTree{p.key, rapid.Int64Range(0, 300).Draw(w.t, "tree"), 50})
	case n == 7 && len(p.open) > 0:
		w.feed(evRefused{p.key, p.open[len(p.open)-1].frameID, errors.New("over the limit")})
	case n < 12 && len(p.taking) > 0:
		var ids []uint64
		for _, c := range p.open[rapid.IntRange(0, len(p.open)).Draw(w.t, "read"):] {
			if c.frameID <= p.taking[0] {
				ids = append(ids, c.frameID)
			}
		}
		p.taking = p.taking[1:]
		w.feed(evTakenBack{p.key, ids})
	case n < 20 && len(p.open) > 0:
		kind := rapid.SampledFrom([]mwp.Type{mwp.OK, mwp.OK, mwp.Error, mwp.Error, mwp.Error, mwp.Retry}).Draw(w.t, "reply")
		frame(mwp.Frame{Type: kind, ID: p.open[0].frameID})
	default:
		frame(mwp.Frame{Type: rapid.SampledFrom([]mwp.Type{mwp.Beat, mwp.Pong, mwp.Progress}).Draw(w.t, "note")})
	}
}

// finish drains the slot. Processes that are sent SIGTERM or SIGKILL exit.
func (w *slotWorld) finish() {
	if !w.draining {
		w.drain()
	}
	for i := 0; !w.quit; i++ {
		if i > 1000 {
			w.t.Fatalf("it does not end; left: %d", len(w.procs))
		}
		for _, p := range slices.Clone(w.procs) {
			if p.term || p.end {
				w.feed(evExited{key: p.key, exit: osproc.Exit{PID: p.key}})
			}
		}
		w.pass(time.Second)
	}
	for _, c := range w.calls {
		if c.answers != 1 {
			w.t.Fatalf("call %s: %d answers", c.name, c.answers)
		}
	}
	for _, n := range w.requests {
		if n != 1 {
			w.t.Fatalf("%d replies to a request", n)
		}
	}
}

// For any sequence of events, each task gets exactly one result, and a worker never gets too many
// tasks or one that it must not have.
func TestMachineProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newSlotWorld(t)
		for range rapid.IntRange(0, 200).Draw(t, "steps") {
			if w.quit {
				break
			}
			w.step()
			w.checkQueues()
		}
		w.finish()
	})
}
