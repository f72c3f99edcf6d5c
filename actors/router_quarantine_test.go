package actors

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// This worker runs 8 tasks at once and records each start. The poison message first kills it as soon as
// another task is running. Each later kill waits for a file that the test creates.
const crowdedWorker = `
import asyncio, os, signal, sys
import magne_actors
app = magne_actors.Worker(concurrency=8)
here = os.environ["RECORD"]
running = 0

def begin(name):
    with open(here + "/begun", "a") as f:
        f.write(name + "\n")

@app.task
async def good(n):
    global running
    running += 1
    begin(str(n))
    await asyncio.sleep(0.005)
    running -= 1

@app.task
async def poison():
    begin("poison")
    with open(here + "/begun") as f:
        turn = f.read().split().count("poison")
    while not (running if turn == 1 else os.path.exists(here + "/turn%d" % turn)):
        await asyncio.sleep(0.005)
    sys.stderr.write("last words of turn %d\n" % turn)
    sys.stderr.flush()
    os.kill(os.getpid(), signal.SIGKILL)

app.run()
`

// crowd is a pool of two such workers.
type crowd struct {
	*rig
	dir    string
	finish func() error
	events map[supervisor.EventType]*atomic.Int64
}

func newCrowd(t *testing.T, change func(*Pool)) *crowd {
	t.Helper()
	c := &crowd{dir: t.TempDir(), events: map[supervisor.EventType]*atomic.Int64{}}
	for _, e := range []supervisor.EventType{EventQuarantined, EventCleared, EventConvicted} {
		c.events[e] = new(atomic.Int64)
	}
	script := filepath.Join(c.dir, "worker.py")
	if err := os.WriteFile(script, []byte(crowdedWorker), 0o600); err != nil {
		t.Fatal(err)
	}
	c.rig, c.finish = processRig(t, func(p *Pool) {
		p.High = 64
		p.Process.Concurrency = 8
		p.Process.Spec.Command = []string{"python3", "-S", script}
		p.Process.Spec.Env = append(p.Process.Spec.Env, "RECORD="+c.dir)
		if change != nil {
			change(p)
		}
	}, func(o *Options) {
		o.Observe = func(e supervisor.Event) {
			if n := c.events[e.Type]; n != nil {
				n.Add(1)
			}
		}
	})
	return c
}

// begun is how often each task has begun.
func (c *crowd) begun() map[string]int {
	text, err := os.ReadFile(filepath.Join(c.dir, "begun"))
	if err != nil && !os.IsNotExist(err) {
		c.t.Fatal(err)
	}
	n := map[string]int{}
	for name := range strings.FieldsSeq(string(text)) {
		n[name]++
	}
	return n
}

// publish queues all jobs before the first is delivered, so that the workers are full on any machine. It
// inserts a poison message before each index in poisons.
func (c *crowd) publish(good int, poisons ...int) {
	c.expect(c.system.Pause(c.t.Context(), "work"))
	for i := range good {
		if n := slices.Index(poisons, i); n >= 0 {
			c.task(strings.Repeat("another ", n)+"poison", "poison", "")
		}
		c.task(fmt.Sprint(i), "good", fmt.Sprint(i))
	}
	c.expect(c.system.Resume(c.t.Context(), "work"))
}

// let has the poison kill its worker in that turn.
func (c *crowd) let(turn int) {
	if err := os.WriteFile(fmt.Sprintf("%s/turn%d", c.dir, turn), nil, 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// alone waits until the poison message runs alone after that many crashes, and checks what the pool reports.
func (c *crowd) alone(lost int) {
	var task Task
	c.soon(fmt.Sprintf("the poison runs alone after %d deaths", lost), func() bool {
		for _, t := range c.system.Tasks() {
			if t.Name == "poison" && t.Lost == lost {
				task = t
				return find(c.system.Tree(), t.Worker).Task == "poison" // the process has got it
			}
		}
		return false
	})
	if lost > 1 && !task.Alone { // after the first crash, other suspects may join it
		c.t.Errorf("it is not alone: %+v", task)
	}
	for _, t := range c.system.Tasks() {
		if t.Worker == task.Worker && t.Name != "poison" && (lost > 1 || t.Lost == 0) {
			c.t.Errorf("beside it runs %+v", t)
		}
	}
	n := find(c.system.Tree(), task.Worker)
	if q := n.Quarantine; q == nil || !q.Kept || q.Lost != lost || q.Since == nil {
		c.t.Errorf("%s: quarantine %+v", task.Worker, n.Quarantine)
	}
	if q := find(c.system.Tree(), "router:work").Quarantine; q == nil || q.Running != 1 {
		c.t.Errorf("router: quarantine %+v", q)
	}
}

// One message kills its worker, among 1,000 good ones that run 8 at a time in each of two processes.
// Only the jobs that ran beside it run again.
func TestOnlyThePoisonMessageAmongManyBecomesADeadLetter(t *testing.T) {
	for _, maxLost := range []int{1, 3} {
		t.Run(fmt.Sprintf("max_lost %d", maxLost), func(t *testing.T) {
			c := newCrowd(t, func(p *Pool) { p.Process.MaxLost = maxLost })
			const good = 1000
			c.publish(good, 100)
			c.alone(1)
			c.soon("the others do not wait for it", func() bool { s := c.stats(); return s.Acked+s.Suspects == good && s.Suspects <= 7 })
			last := max(maxLost, 2) // the first crash makes no job a dead letter
			for turn := 2; turn <= last; turn++ {
				c.alone(turn - 1)
				c.let(turn)
			}
			c.soon("all are settled", func() bool { s := c.stats(); return s.Acked == good && s.DeadLettered == 1 && s.InFlight == 0 })
			c.checkRuns(good, last)
			d := c.broker.Ready("dead")[0]
			for _, want := range []string{"SIGKILL", fmt.Sprintf("last words of turn %d", last)} {
				if a := fmt.Sprint(d.Headers[job.HeaderCrashReport]); !strings.Contains(a, want) {
					t.Errorf("crash report %q lacks %q", a, want)
				}
			}
			if d.Headers[job.HeaderReason] != reasonLost || d.Headers[job.HeaderLost] != int64(last) {
				t.Errorf("headers %v", d.Headers)
			}
			if restarts := find(c.system.Tree(), "pool:work").Window.Restarts; restarts > 1 {
				t.Errorf("the supervisor has counted %d deaths of suspects", restarts)
			}
			c.expect(c.finish())
		})
	}
}

// checkRuns checks that the jobs that were running at the first crash have run twice, and the others once.
func (c *crowd) checkRuns(good, deaths int) {
	begun := c.begun()
	twice := 0
	for i := range good {
		switch n := begun[fmt.Sprint(i)]; n {
		case 1:
		case 2:
			twice++
		default:
			c.t.Errorf("task %d has begun %d times", i, n)
		}
	}
	s := c.stats()
	c.t.Logf("%d of %d good tasks were run twice; %d runs alone, %d cleared, %d convicted", twice, good, s.Quarantined, s.Cleared, s.Convicted)
	if begun["poison"] != deaths || twice > 7 {
		c.t.Errorf("the poison has begun %d times, want %d; %d good ones twice, want at most 7", begun["poison"], deaths, twice)
	}
	if s.Convicted != 1 || s.Cleared < int64(twice) || s.Cleared > 7 || s.Quarantined != s.Cleared+int64(deaths)-1 || s.Suspects != 0 {
		c.t.Errorf("%+v", s)
	}
	if groups, convicted := c.events[EventQuarantined].Load(), c.events[EventConvicted].Load(); groups < int64(deaths)-1 || groups > s.Quarantined || convicted != 1 {
		c.t.Errorf("got %d events for groups and %d for dead letters, want %d to %d and 1", groups, convicted, deaths-1, s.Quarantined)
	}
	if n := find(c.system.Tree(), "router:work").Quarantine; n != nil {
		c.t.Errorf("at the end: %+v", n)
	}
}

// TestSharedCrashesDoNotUseUpMaxLost: however often its process dies with other tasks in it, a task is not
// closer to max_lost than after the first time.
func TestSharedCrashesDoNotUseUpMaxLost(t *testing.T) {
	p := &pool{}
	p.processes.options.Store(&process.Options{MaxLost: 1})
	for _, tt := range []struct {
		earlier, among int
		reportsCrashes bool
		want           int
		action         action
	}{
		{0, 8, false, 1, retryIt},
		{1, 4, false, 1, retryIt},
		{1, 0, false, 2, deadLetterIt},
		{0, 8, true, 0, retryIt},
		{0, 0, true, 1, retryIt},
	} {
		if v := p.judgeCrash(disposition{lostAmong: tt.among}, &Retry{}, tt.earlier, tt.reportsCrashes); v.deaths != tt.want || v.action != tt.action {
			t.Errorf("%+v: got %d crashes and action %d", tt, v.deaths, v.action)
		}
	}
}

func TestASingleWorkerAlternatesBetweenSuspectsAndOtherJobs(t *testing.T) {
	c := newCrowd(t, func(p *Pool) { p.Workers, p.Process.MaxLost = 1, 2 })
	const good = 200
	c.publish(good, 20, 120)
	for turn := 2; turn <= 10; turn++ {
		c.let(turn)
	}
	c.soon("all are settled", func() bool { s := c.stats(); return s.Acked == good && s.DeadLettered == 2 && s.InFlight == 0 })
	for i := range good {
		if n := c.begun()[fmt.Sprint(i)]; n < 1 || n > 4 { // among 8, 4 and 2 tasks, and alone
			t.Errorf("task %d has begun %d times", i, n)
		}
	}
	c.expect(c.finish())
}

// A router gets its suspects again after a restart or a pause.
func TestSuspectsOutliveTheirRouter(t *testing.T) {
	c := newCrowd(t, func(p *Pool) { p.WorkerShutdown = 200 * time.Millisecond })
	const good = 100
	c.publish(good, 50)
	c.alone(1)
	c.soon("it has recorded its second start", func() bool { return c.begun()["poison"] == 2 })
	c.expect(c.system.Restart(t.Context(), "router:work"))
	c.soon("it has begun once more", func() bool { return c.begun()["poison"] == 3 })
	c.alone(1)
	c.expect(c.system.Pause(t.Context(), "work"))
	c.soon("nothing waits, and no worker for it", func() bool {
		n := find(c.system.Tree(), "router:work")
		return c.stats().Queued == 0 && n.Quarantine != nil && n.Quarantine.Waiting == 0
	})
	c.expect(c.system.Resume(t.Context(), "work"))
	for turn := 3; turn <= 7; turn++ {
		c.let(turn)
	}
	c.soon("all are settled", func() bool { s := c.stats(); return s.Acked == good && s.DeadLettered == 1 && s.InFlight == 0 })
	if d := c.broker.Ready("dead")[0]; d.Headers[job.HeaderReason] != reasonLost || d.Headers[job.HeaderLost] != int64(3) {
		t.Errorf("headers %v", d.Headers)
	}
	c.expect(c.finish())
}

// If each job has its own process, or quarantine is turned off, suspects wait with the other jobs.
func TestQuarantineAppliesOnlyToProcessesThatRunSeveralJobs(t *testing.T) {
	for _, tt := range []struct {
		pool Pool
		want bool
	}{
		{Pool{Mode: Process, Process: &process.Options{Concurrency: 2}}, true},
		{Pool{Mode: Process, Process: &process.Options{Concurrency: 2}, Quarantine: Quarantine{Slots: -1}}, false},
		{Pool{Mode: Process, Process: &process.Options{Pipeline: 2}}, false},
		{Pool{Mode: Oneshot, Slots: 2, Process: &process.Options{}}, false},
		{Pool{Mode: Coroutine, Slots: 2}, false},
	} {
		p := &pool{poolConfig: poolConfig{Pool: tt.pool.withDefaults()}}
		p.processes.options.Store(p.Process)
		if got := p.quarantines(); got != tt.want {
			t.Errorf("%+v: %t", tt.pool, got)
		}
	}
}
