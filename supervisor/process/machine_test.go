package process

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/stop"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
)

// In the test files, "new" creates a machine and each following line is an event. The expected output
// is the effects that each event causes.
func TestMachine(t *testing.T) {
	datadriven.Walk(t, "testdata/machine", func(t *testing.T, path string) {
		var g *golden
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "new":
				g = newGolden(t, d)
				return ""
			case "events":
				var b strings.Builder
				for line := range strings.Lines(d.Input) {
					line = strings.TrimSpace(line)
					fmt.Fprintf(&b, "%-22s %s\n", line, g.feed(t, d, line))
				}
				return b.String()
			default:
				d.Fatalf(t, "unknown command %s", d.Cmd)
				return ""
			}
		})
	})
}

type golden struct {
	m     *machine
	now   time.Time
	calls map[string]*call
	reqs  map[string]*request
	opts  *Options
	waits time.Duration // how long every worker has waited for a CPU
	turn  error         // the answer when the slot asks for its turn

	alone   bool // the pool has no other slot
	retries bool // see Slot.RetryStarts

	capacity Capacity // as last reported
}

func (g *golden) takeTurn() error    { return g.turn }
func (g *golden) pause() bool        { return !g.alone && g.turn == nil }
func (g *golden) hasOthers() bool    { return !g.alone }
func (g *golden) retriesStart() bool { return g.retries && g.pause() }

// newGolden reads arguments like soft=25s hard=30s pipeline=2 dump.
func newGolden(t *testing.T, d *datadriven.TestData) *golden {
	o := Options{PingInterval: time.Hour, Tasks: []string{"a"}}
	for _, a := range d.CmdArgs {
		switch a.Key {
		case "soft":
			o.Timeout.Soft = parseDuration(t, a.Vals[0])
		case "hard":
			o.Timeout.Hard = parseDuration(t, a.Vals[0])
		case "dump":
			o.Timeout.DumpSignal = syscall.SIGQUIT
		case "pipeline":
			o.Pipeline = parseInt(t, a.Vals[0])
		case "ahead":
			o.Ahead = parseInt(t, a.Vals[0])
		case "no-packets", "replace-failing", "retry-starts": // see below
		case "concurrency":
			o.Concurrency = parseInt(t, a.Vals[0])
		case "watchdog":
			o.Watchdog = parseDuration(t, a.Vals[0])
		case "ping":
			o.PingInterval = parseDuration(t, a.Vals[0])
		case "tasks":
			o.Recycle.MaxTasks = parseInt(t, a.Vals[0])
		case "strict":
			o.Recycle.Strict = true
		case "stop-first":
			o.StopFirst = true
		case "rss":
			o.Recycle.MaxRSS = int64(parseInt(t, a.Vals[0])) << 20
		case "rsshard":
			o.Recycle.MaxRSSHard = int64(parseInt(t, a.Vals[0])) << 20
		case "lifetime":
			o.Recycle.Lifetime = parseDuration(t, a.Vals[0])
		default:
			d.Fatalf(t, "unknown argument %s", a.Key)
		}
	}
	g := &golden{now: time.Unix(0, 0), calls: map[string]*call{}, reqs: map[string]*request{}, opts: withDefaults(o)}
	g.m = newMachine(g.opts, func() float64 { return 0.5 })
	g.m.waited = func(int) time.Duration { return g.waits }
	g.m.pool = g
	if d.HasArg("replace-failing") {
		g.m.failing.culprits = new(Culprits)
	}
	g.retries = d.HasArg("retry-starts")
	packets := !d.HasArg("no-packets")
	g.m.enablePackets = func(int) bool { return packets }
	return g
}

func parseDuration(t *testing.T, s string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(s)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func parseInt(t *testing.T, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// feed understands what eventOf does, and "wait 3s", which fires the timer as
// often as it is due, "starved 8s", the time that workers have waited for a processor,
// "stopping", "drain", "kill", "start", and about calls and requests by
// their names: "run a", "suspect a", "revoke a", "late a" (its deadline is over), "recycle r",
// "replace r", "cancel r", and "offer a", perhaps with "large" or the time until it expires.
// "celery a" runs a framework's task, "interrupt a" is a shutdown, and "pass 3s" fires no timer.
// "others" is followed by the state of the pool's other slots: up, starting, failing or none.
// A call named "a/1" is the job 1 of the task a, and "again a/1" offers its retry.
func (g *golden) feed(t *testing.T, d *datadriven.TestData, line string) string {
	verb, arg, _ := strings.Cut(line, " ")
	switch verb {
	case "wait":
		return g.wait(parseDuration(t, arg))
	case "starved":
		g.waits = parseDuration(t, arg)
		return "-"
	case "others":
		g.turn = map[string]error{"up": nil, "starting": errNotItsTurn, "failing": errors.New("another does not start")}[arg]
		g.alone = arg == "none"
		return "-"
	case "start":
		return g.on(evStart{})
	case "stopping":
		return g.on(evStopping{})
	case "drain":
		return g.on(evDrain{})
	case "kill":
		return g.on(evKill{})
	case "run", "suspect", "celery", "again":
		name, _, _ := strings.Cut(arg, "/")
		g.calls[arg] = &call{name: name, retry: verb == "again", offered: verb == "again", taskRef: taskRef{id: arg}, suspect: verb == "suspect", raw: verb == "celery"}
		return g.on(evRun{g.calls[arg]})
	case "offer":
		return g.offer(t, arg)
	case "revoke", "late":
		return g.on(evRevoke{g.calls[arg], map[bool]string{false: cancelRevoked, true: cancelTimeout}[verb == "late"]})
	case "interrupt":
		return g.on(evRevoke{g.calls[arg], cancelShutdown})
	case "pass":
		g.now = g.now.Add(parseDuration(t, arg))
		return "-"
	case "recycle":
		g.reqs[arg] = &request{}
		return g.on(evRequest{g.reqs[arg]})
	case "replace":
		o := *g.opts
		g.reqs[arg] = &request{opts: &o}
		return g.on(evRequest{g.reqs[arg]})
	case "cancel":
		return g.on(evRequestCancelled{g.reqs[arg]})
	default:
		return g.on(eventOf(t, d, verb, arg))
	}
}

func (g *golden) offer(t *testing.T, arg string) string {
	name, how, _ := strings.Cut(arg, " ")
	taskName, _, _ := strings.Cut(name, "/")
	c := &call{name: taskName, taskRef: taskRef{id: name}, offered: true, large: how == "large"}
	if how != "" && !c.large {
		c.expires = g.now.Add(parseDuration(t, how))
	}
	g.calls[name] = c
	return g.on(evRun{c})
}

// wait advances the time, firing each timer on the way.
func (g *golden) wait(d time.Duration) string {
	end := g.now.Add(d)
	var out []string
	for at := g.m.wake(); !at.IsZero() && !at.After(end); at = g.m.wake() {
		g.now = at
		if text := g.on(evTime{}); text != "-" {
			out = append(out, fmt.Sprintf("@%v %s", at.Sub(time.Unix(0, 0)), text))
		}
	}
	g.now = end
	if out == nil {
		return "-"
	}
	return strings.Join(out, "; ")
}

// eventOf understands about worker 1: "spawned 1", "unborn 1", "hello 1" with
// "cancel-signal", "beat" or "old" and "x3" for its concurrency, "ok 1 17" and
// likewise error, discard, retry, decline, "beat 1", "bye 1", "step 1", "pong 1",
// "closed 1", "garbage 1", "broken 1 17", "hung 1", "refused 1 17", "rss 1 100",
// "tree 1 150 100", "taken 1 17 18" (back), "exit 1" and "killed 1".
func eventOf(t *testing.T, d *datadriven.TestData, verb, arg string) event {
	t.Helper()
	words := strings.Fields(arg)
	key := parseInt(t, words[0])
	nth := func(i int) int64 {
		if i < len(words) {
			if n, err := strconv.ParseInt(words[i], 10, 64); err == nil {
				return n
			}
		}
		return 0
	}
	id := uint64(nth(1))
	frame := func(f mwp.Frame) event {
		f.ID = id
		return evFrame{key, &f}
	}
	switch verb {
	case "spawned":
		return evSpawned{key}
	case "unborn":
		return evSpawnFailed{key, errors.New("no such file")}
	case "hello":
		return frame(helloOf(words[1:]))
	case "ok":
		return frame(mwp.Frame{Type: mwp.OK})
	case "error":
		return frame(mwp.Frame{Type: mwp.Error, Message: "boom"})
	case "stopped":
		return frame(mwp.Frame{Type: mwp.Error, Kind: kindCancelled, Message: cancelShutdown})
	case "record", "record-partial":
		return frame(mwp.Frame{Type: mwp.Request, N: 1, Kind: "record", Name: "copy", Partial: verb == "record-partial"})
	case "all-signalled":
		return evExited{key, osproc.WithSigtermToAll(osproc.Exit{PID: key, Code: 143}, true), 0}
	case "discard":
		return frame(mwp.Frame{Type: mwp.Error, Message: "boom", Permanent: true})
	case "retry":
		return frame(mwp.Frame{Type: mwp.Retry, After: time.Second})
	case "decline":
		return frame(mwp.Frame{Type: mwp.Decline})
	case "keep":
		return frame(mwp.Frame{Type: mwp.Begin, Keep: true})
	case "beat":
		return frame(mwp.Frame{Type: mwp.Beat})
	case "bye":
		return frame(mwp.Frame{Type: mwp.Bye, Reason: "memory"})
	case "step":
		return frame(mwp.Frame{Type: mwp.Step, Message: "import"})
	case "progress":
		return frame(mwp.Frame{Type: mwp.Progress})
	case "pong":
		return frame(mwp.Frame{Type: mwp.Pong})
	case "closed":
		return evClosed{key, nil}
	case "garbage":
		return evClosed{key, &mwp.ProtocolError{What: "garbage"}}
	case "broken":
		return evBroken{key, id, false, errors.New("broken pipe")}
	case "hung":
		return evBroken{key, id, true, errors.New("i/o timeout")}
	case "refused":
		return evRefused{key, id, errors.New("over the limit")}
	case "taken":
		ev := evTakenBack{key: key}
		for i := 1; i < len(words); i++ {
			ev.ids = append(ev.ids, uint64(nth(i)))
		}
		return ev
	case "rss":
		return evSampled{key, nth(1) << 20}
	case "tree":
		return evTree{key, nth(1) << 20, nth(2) << 20}
	case "exit":
		return evExited{key, osproc.Exit{PID: key, Code: 1}, 0}
	case "killed":
		return evExited{key, osproc.Exit{PID: key, Code: -1, Signal: syscall.SIGKILL, Cause: osproc.Killed}, 0}
	}
	d.Fatalf(t, "unknown event %s", verb)
	return nil
}

func helloOf(words []string) mwp.Frame {
	f := mwp.Frame{Type: mwp.Hello, Proto: 1, Tasks: []string{"a"}, Concurrency: 1}
	for _, w := range words {
		switch w {
		case "old":
			f.Proto = 0
		case "x2", "x3":
			f.Concurrency = int(w[1] - '0')
		default:
			f.Caps = append(f.Caps, w)
		}
	}
	return f
}

func (g *golden) on(ev event) string {
	var out []string
	for _, e := range g.m.on(ev, g.now) {
		if text := g.format(e); text != "" {
			out = append(out, text)
		}
	}
	if len(out) == 0 {
		return "-"
	}
	return strings.Join(out, "; ")
}

// format describes an effect. It omits those that the actor's tests cover: samples, and which task is
// the longest-running.
func (g *golden) format(e effect) string {
	switch e := e.(type) {
	case effSpawn:
		if e.opts != g.opts {
			return fmt.Sprintf("spawn %d (new options)", e.key)
		}
		return fmt.Sprintf("spawn %d", e.key)
	case effWelcome:
		if e.beat != g.opts.Watchdog/3 {
			return fmt.Sprintf("welcome %d x%d, beat every %v", e.key, e.concurrency, e.beat)
		}
		return fmt.Sprintf("welcome %d x%d", e.key, e.concurrency)
	case effTask:
		if e.left > 0 {
			return fmt.Sprintf("task %d#%d %s %v", e.key, e.call.frameID, e.call.name, e.left)
		}
		return fmt.Sprintf("task %d#%d %s", e.key, e.call.frameID, e.call.name)
	case effCancel:
		if e.signal {
			return fmt.Sprintf("cancel %d#%d %s, signal", e.key, e.call.frameID, e.reason)
		}
		return fmt.Sprintf("cancel %d#%d %s", e.key, e.call.frameID, e.reason)
	case effRequest:
		return fmt.Sprintf("%s %s: allowed %v", e.frame.Kind, e.call.name, e.stopped.Allows(taskcontext.StepRequest{Op: taskcontext.StepOp(e.frame.Kind), Complete: e.complete}))
	case effOverdue:
		return fmt.Sprintf("%s is overdue beside %d", e.call.name, e.others)
	case effFailing:
		return fmt.Sprintf("failing %d %q", e.key, e.reason)
	case effPing:
		return fmt.Sprintf("ping %d %d", e.key, e.n)
	case effDrain:
		return fmt.Sprintf("drain %d %v", e.key, e.left)
	case effStopping:
		return fmt.Sprintf("stopping %d", e.key)
	case effDump:
		return fmt.Sprintf("dump %d", e.key)
	case effTerm:
		return fmt.Sprintf("term %d", e.key)
	case effKill:
		return fmt.Sprintf("kill %d", e.key)
	case effTree:
		return fmt.Sprintf("look at the tree of %d", e.key)
	case effStep:
		return fmt.Sprintf("step %d %s", e.key, e.text)
	case effDied:
		return g.formatBuried(e)
	case effResult:
		return fmt.Sprintf("%s: %s", e.call.name, formatAnswer(e.err))
	case effReply:
		return fmt.Sprintf("reply %s: %v", g.reqName(e.req), e.err)
	case effCurrent:
		return fmt.Sprintf("current %d", e.key)
	case effNotStarting:
		return "not starting"
	case effReady:
		return "ready"
	case effCapacity:
		return g.formatCapacity(e.capacity)
	case effTakeBack:
		return fmt.Sprintf("take back %d", e.key)
	case effCommit:
		return "new options"
	case effQuit:
		if e.err == nil {
			return "quit"
		}
		return "quit: " + formatAnswer(e.err)
	case effBegin, effRun, effSample, effProgress, effLateFrame, effOutdate:
		return ""
	}
	return fmt.Sprintf("%#v", e)
}

// formatCapacity says "able" or "unable", and the numbers if they are not just the pool's concurrency.
func (g *golden) formatCapacity(c Capacity) string {
	was := g.capacity
	g.capacity = c
	switch {
	case c.Running == 0:
		return "unable"
	case was.Running == 0 && c == Capacity{Running: g.opts.Concurrency}:
		return "able"
	}
	return fmt.Sprintf("capacity %d+%d", c.Running, c.Queued)
}

func (g *golden) formatBuried(e effDied) string {
	text := fmt.Sprintf("died %d", e.key)
	if e.asked {
		text += " as asked"
	}
	if e.crashReport.Why != "" {
		text += " " + e.crashReport.Why
	}
	if e.crashReport.Task != "" {
		text += fmt.Sprintf(" (%s for %v)", e.crashReport.Task, e.crashReport.For)
	}
	return text
}

func (g *golden) reqName(r *request) string {
	for name, o := range g.reqs {
		if o == r {
			return name
		}
	}
	return "?"
}

func formatAnswer(err error) string {
	if err == nil {
		return "done"
	}
	if errors.Is(err, stop.ErrInterrupted) {
		return "interrupted"
	}
	if lost, ok := errors.AsType[*LostError](err); ok {
		text := "lost " + lost.Why
		if lost.Err != nil {
			text += " (" + lost.Err.Error() + ")"
		}
		if lost.Company > 0 {
			text += fmt.Sprintf(" beside %d", lost.Company)
		}
		return text
	}
	if postponed, ok := errors.AsType[*PostponedError](err); ok {
		return fmt.Sprintf("postponed by %v", postponed.After)
	}
	if errors.Is(err, ErrTakenBack) {
		return "taken back"
	}
	if errors.Is(err, ErrNotStarted) {
		return "not started"
	}
	return task.OutcomeOf(err).Kind.String()
}

// Jitter only shortens, so that no limit is exceeded.
func TestJitter(t *testing.T) {
	for r, want := range map[float64][]int{0: {100, 100, 100}, 0.5: {100, 93, 50}, 0.999: {100, 86, 1}} {
		m := newMachine(nil, func() float64 { return r })
		var got []int
		for _, jitter := range []float64{0, 0.15, 1} {
			o := withDefaults(Options{Recycle: Recycle{MaxTasks: 100, Jitter: jitter}})
			got = append(got, m.spawn(o).limit)
		}
		for i, jitter := range []float64{0, 0.15, 1} {
			if d := got[i] - want[i]; d < -1 || d > 1 {
				t.Errorf("random %v, jitter %v: got %d, want %d", r, jitter, got[i], want[i])
			}
		}
		if slices.Contains(got, 0) {
			t.Errorf("random %v: got %v", r, got)
		}
	}
}
