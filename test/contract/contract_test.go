//go:build linux

package contract

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The sizes of results. The large one exceeds a pipe's buffer.
const small, large = 3, 300_000

// The outcomes, in the manual's words.
const (
	done          = "`done`"
	runsAgain     = "runs again"
	failedAttempt = "failed attempt"
	cancelled     = "`cancelled`"
	recorded      = "recorded"
)

// row is a row of the manual's table.
type row struct{ reason, returns, raises, step string }

func manual(t *testing.T) (rows []row) {
	t.Helper()
	text, err := os.ReadFile(testenv.File(t, "docs/reference/workers.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "## When a running job is stopped")
	_, table, _ := strings.Cut(section, "---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for line := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		rows = append(rows, row{cells[0], cells[2], cells[3], cells[4]})
	}
	return rows
}

func rowOf(t *testing.T, r reason) row {
	t.Helper()
	rows := slices.DeleteFunc(manual(t), func(x row) bool { return !strings.Contains(x.reason, r.row) })
	if len(rows) != 1 {
		t.Fatalf("got %d rows of the manual's table with %q, want 1", len(rows), r.row)
	}
	return rows[0]
}

func TestEachRowOfTheManualHasACase(t *testing.T) {
	tested := map[row]bool{}
	for _, r := range reasons() {
		tested[rowOf(t, r)] = true
	}
	for _, x := range manual(t) {
		if !tested[x] {
			t.Errorf("no case tests the row %q", x.reason)
		}
	}
}

func TestCIRunsEachReasonWithTwoKinds(t *testing.T) {
	for _, r := range reasons() {
		inCI := slices.DeleteFunc(kinds(), func(k kind) bool { return !r.appliesTo(k) || !r.runsInCI(k) })
		if len(inCI) < 2 {
			t.Errorf("%s: got %d kinds in CI, want at least 2", r.name, len(inCI))
		}
	}
}

// eachCase runs test for each kind and each of the reasons.
func eachCase(t *testing.T, all []reason, test func(*testing.T, *fixture, *instance.Queues)) {
	t.Helper()
	for _, r := range all {
		for _, k := range kinds() {
			if !r.appliesTo(k) {
				continue
			}
			t.Run(r.name+"/"+k.name, func(t *testing.T) {
				if !r.runsInCI(k) {
					testenv.Extended(t)
				}
				run := func(t *testing.T, queues *instance.Queues) { test(t, &fixture{kind: k, reason: r}, queues) }
				if r.onRabbitMQ {
					instance.OnBothIsolated(t, run)
					return
				}
				t.Parallel()
				run(t, instance.Dial(t, instance.StartBroker(t).URL))
			})
		}
	}
}

// addJobs adds the jobs whose tasks have a reaction.
func (f *fixture) addJobs(r reaction) {
	f.jobs = append(f.jobs, newJob("plain", r, small))
	if r == finishes || r == ignores { // the others return their result only in a later run, which finishes
		f.jobs = append(f.jobs, newJob("plain", r, large))
	}
	if f.kind.steps {
		f.jobs = append(f.jobs, newJob("step", r, small))
	}
}

func TestJobsThatFinishInTheGracePeriodRunOnce(t *testing.T) {
	t.Parallel()
	graceful := slices.DeleteFunc(reasons(), func(r reason) bool { return !r.graceful })
	eachCase(t, graceful, func(t *testing.T, f *fixture, queues *instance.Queues) {
		f.patient = true
		f.addJobs(finishes)
		f.start(t, queues)
		f.reason.begin(f)
		for _, j := range f.jobs {
			j.release(t)
		}
		f.resume(t)
		for _, j := range f.jobs {
			f.check(j, done, true)
		}
	})
}

func TestStoppedJobsEndAsTheManualSays(t *testing.T) {
	t.Parallel()
	eachCase(t, reasons(), func(t *testing.T, f *fixture, queues *instance.Queues) {
		want := rowOf(t, f.reason)
		f.addJobs(returns)
		f.addJobs(raises)
		f.addJobs(ignores)
		// Only a timeout ends a goroutine that ignores a cancellation, and only the shutdown a process that ignores SIGTERM.
		neverEnds := f.kind.inProgram && want.raises == cancelled || f.reason.name == "signal to all"
		if !neverEnds {
			f.addJobs(hangs)
		}
		if f.reason.begin != nil {
			f.addJobs(finishes)
		}
		f.start(t, queues)
		spared := f.stopJobs()
		f.resume(t)
		for _, j := range f.jobs {
			if spared[j.id] {
				f.check(j, done, true)
			} else {
				f.checkStopped(j, want)
			}
		}
	})
}

// stopJobs lets the reason happen, and returns the ids of the jobs that it does not stop.
func (f *fixture) stopJobs() (spared map[string]bool) {
	spared = map[string]bool{}
	for _, j := range f.jobs {
		if j.reaction == finishes {
			spared[j.id] = true
			j.release(f.T)
			f.awaitEnd(j)
		}
	}
	running, err := f.client().Tasks(f.T.Context())
	if err != nil {
		f.T.Fatal(err)
	}
	for _, x := range running {
		if f.reason.reaches != nil && !f.reason.reaches(f.kind, x.Worker) {
			spared[x.ID] = true
		}
	}
	if f.reason.begin != nil {
		f.reason.begin(f)
	}
	for _, j := range f.jobs {
		if spared[j.id] {
			j.release(f.T)
		}
	}
	return spared
}

func (f *fixture) resume(t *testing.T) {
	t.Helper()
	if f.reason.exits {
		f.Wait()
		f.launch(t)
	}
}

// checkStopped checks a job whose task was told to stop.
func (f *fixture) checkStopped(j *job, want row) {
	returned := (j.reaction == returns || j.reaction == ignores) && !f.kind.cutOff
	outcome := want.raises                                       // the call of a step raises after a stop, whatever its function does
	sawStop := j.reaction == returns && f.kind.mode != "oneshot" // an exit status cannot tell that
	if returned && j.task == "plain" && !sawStop {
		outcome = want.returns
	}
	f.check(j, outcome, outcome != done || j.reaction != returns)
	if j.task != "step" {
		return
	}
	wasRecorded := len(j.attempts()) == 1
	if outcome == cancelled {
		testenv.Eventually(f.T, "the failure hook of "+j.id+" has run", func() bool { return strings.Contains(fmt.Sprint(j.effects()), recorded) })
		wasRecorded = slices.Contains(j.effects(), recorded)
	}
	if wasRecorded != (returned && want.step == recorded) {
		f.T.Errorf("%s: got the effects %q, but a step that returns is %s", j.id, j.effects(), want.step)
	}
}

func (j *job) attempts() []string {
	return slices.DeleteFunc(j.effects(), func(line string) bool { return !strings.HasPrefix(line, "attempt") })
}

// check compares the effects of a job with an outcome. With whole, its chain may continue only with all the work done.
func (f *fixture) check(j *job, want string, whole bool) {
	f.awaitEnd(j)
	next := f.next.Seen(strconv.Quote(j.id))
	attempts := j.attempts()
	got := runsAgain
	switch {
	case len(attempts) == 1 && f.isDeadLetter(j):
		got = cancelled
	case len(attempts) == 1:
		got = done
	case slices.Contains(attempts, "attempt 2"):
		got = failedAttempt
	}
	if got != want {
		f.T.Errorf("%s: got %s, want %s; effects: %q", j.id, got, want, j.effects())
	}
	continues := f.reason.name != "cancel" || j.reaction == finishes // a cancellation also concerns the rest of the chain
	if continues != (len(next) > 0) || len(next) > 1 && !f.reason.exits {
		f.T.Errorf("%s: the next step has run %d times; effects: %q", j.id, len(next), j.effects())
	}
	for _, request := range next {
		result := string(request.Args[1])
		if whole && result != strconv.Quote(strings.Repeat("x", j.size)) {
			f.T.Errorf("%s: the next step got %.20s (%d bytes), want the whole result; effects: %q", j.id, result, len(result), j.effects())
		}
	}
}
