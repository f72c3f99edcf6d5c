package combination

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const (
	threads            = "threads"
	timeoutBesideOther = "a timeout beside other jobs"
	cancelBesideOther  = "an ignored cancellation beside other jobs"
)

// interferenceFeatures have a job that only the end of its process can stop, while that process runs
// healthy jobs. They need one worker.
func interferenceFeatures() []feature {
	return []feature{
		{name: threads, apply: func(g *generator) { g.concurrency = 4 }},
		{name: timeoutBesideOther, apply: func(g *generator) {
			blocked := g.job(0, "ignore-cancel", "ok")
			if g.has(celery) { // a hard time limit is a final failure
				blocked.Plan = []string{"ignore-cancel"}
				blocked.deadReason = "timeout"
			}
			if g.has(dramatiq) { // it counts only its own retries as attempts
				blocked.Plan = []string{"ignore-cancel-once"}
			}
			healthy := g.plain(g.concurrency-1, 1500)
			g.step(func(d *driver) { d.timeOutBeside(blocked, healthy) })
		}},
		{name: cancelBesideOther, apply: func(g *generator) {
			blocked := g.job(0, "ignore-cancel")
			blocked.deadReason = "cancelled"
			healthy := g.job(0, "wait")
			g.step(func(d *driver) { d.cancelBeside(blocked, healthy) })
		}},
	}
}

// timeOutBeside starts the healthy jobs at the soft timeout of the blocked one, so that they are
// running at its hard timeout.
func (d *driver) timeOutBeside(blocked *job, healthy []*job) {
	d.publish(blocked)
	d.waitFor(func() bool { return d.started(blocked) && now().since(d.lastStart[blocked.Key].Time) >= softTimeout })
	d.publish(healthy...)
	d.waitUntilEnded(append(healthy, blocked)...)
}

// cancelBeside keeps the healthy job running until a new process has taken over from that of the
// blocked job.
func (d *driver) cancelBeside(blocked, healthy *job) {
	d.publish(blocked, healthy)
	d.waitFor(func() bool { return d.started(blocked) && d.started(healthy) })
	old := d.lastStart[blocked.Key].PID
	d.mustRun(0, "cancel", blocked.Key)
	testenv.Eventually(d.t, "the process has a successor", func() (bool, any) {
		pids := d.members[0].PIDs()
		return len(pids) == 1 && pids[0] != old, pids
	})
	d.release(healthy)
	d.waitUntilEnded(blocked, healthy)
}

func TestATimeoutOrCancellationInterruptsNoOtherJob(t *testing.T) {
	testenv.Integration(t)
	monitor := &loadMonitor{}
	hosts := &virtualHosts{}
	go monitor.run(t.Context())
	for _, features := range [][]string{
		{"broker process", python, threads, timeouts, timeoutBesideOther},
		{rabbitMQ, python, asyncPython, "concurrency in Python", jobStore, cancelBesideOther},
		{rabbitMQ, node, "concurrency in Node.js", timeouts, timeoutBesideOther},
		{"broker process", node, "concurrency in Node.js", cancelBesideOther},
		{"broker process", celery, threads, timeouts, timeoutBesideOther}, // a cancellation never ends such a process
		{"broker process", dramatiq, threads, timeouts, timeoutBesideOther},
		{"broker process", dramatiq, threads, cancelBesideOther},
	} {
		t.Run(strings.Join(features, ", "), func(t *testing.T) {
			if slices.Contains(features, dramatiq) && exec.Command(debianPython, "-c", "import dramatiq, pika").Run() != nil {
				t.Skipf("%s cannot import dramatiq; PYTHONPATH can name a copy", debianPython)
			}
			t.Parallel()
			s := generateWith(1, append(features, "one worker")...)
			report(t, check(s, newDriver(newCluster(t, s, hosts), monitor).play()))
		})
	}
}

func TestCheckerFindsAnInterruptedJob(t *testing.T) {
	begin := func(e *example) {
		e.concurrency = 2
		e.a.Plan = []string{"ignore-cancel", "ok"}
		e.publish(e.a, e.b)
		e.start(e.a, 1, 1)
		e.start(e.b, 1, 1)
		e.wait(time.Second)
	}
	checkPlanted(t, []planted{
		{"the other job is stopped too", "duplicates", func(e *example) {
			begin(e)
			e.run(e.b, 1, 2, "ok")
			e.run(e.a, 2, 2, "ok")
		}},
		{"the other job finishes first", "", func(e *example) {
			begin(e)
			e.end(e.b, 1, 1, "ok")
			e.run(e.a, 2, 2, "ok")
		}},
	})
}
