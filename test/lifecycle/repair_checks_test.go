package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file compares what a step of a repair has done and reported with the model.

// patience is how long the instances may need to reach the predicted state.
const patience = time.Minute

// transition is a step with its report, and the messages before it.
type transition struct {
	step          repairStep
	report        report
	dead, delayed []letter
}

func (r *repair) require(ok bool, format string, args ...any) {
	if !ok {
		check(fmt.Errorf(format, args...))
	}
}

func (r *repair) verify(ctx context.Context, t transition) {
	var want expectation
	switch t.step.op {
	case send, sendDirectly, replace:
		want = r.expectSend(ctx, t)
	case replayMembers:
		r.awaitCalls(t.report.count)
		want = r.model.noteMembers(r.calls())
	case replayEverything:
		want = r.model.apply(t.step, t.dead)
		ofOtherJobs := filter(r.calls(), func(c call) bool { return !slices.Contains(want.calls, c) })
		want.calls = append(want.calls, r.model.noteMembers(ofOtherJobs).calls...)
	default:
		want = r.model.apply(t.step, t.dead)
	}
	fmt.Fprintf(&r.log, " // job %d; dead before: %v; reports %v; must run %v\n", r.model.sent, t.dead, t.report, want.calls)
	r.require(want.reported == unspecified || want.reported == t.report.count, "report: got %d jobs, want %d", t.report.count, want.reported)
	r.require(t.step.id == "" || want.reported < 1 || t.report.err == nil, "report: the command has done its work, but failed")

	difference := r.differenceFrom(ctx, want)
	for began := time.Now(); difference != nil && time.Since(began) < patience; difference = r.differenceFrom(ctx, want) {
		elapse(r.quiet)
	}
	check(difference)
	r.tasks.locked(func() { r.tasks.calls = r.tasks.calls[len(r.tasks.calls):] })
	r.require(t.step.op != startAll || t.report.count == len(t.delayed), "report: got %d messages, want %v", t.report.count, t.delayed)
	if j := r.model.jobs[t.step.id]; j != nil {
		r.verifyMessages(ctx, t, j)
	}
}

// expectSend leaves it to the store whether a job gets an id that another one has. model_test.go checks that.
func (r *repair) expectSend(ctx context.Context, t transition) expectation {
	s := t.step
	accepted := t.report.err == nil
	if earlier := r.model.jobs[s.id]; s.op == sendDirectly && !s.delayed && earlier != nil {
		isRefused := func(l letter) bool { return l.Job == r.model.sent && l.reason == "id_reused" }
		for began := time.Now(); jobIn(r.status(ctx, s.id)) != r.model.sent && accepted; elapse(r.quiet) {
			accepted = !slices.ContainsFunc(r.deadLetters(ctx), isRefused)
			r.require(time.Since(began) < patience, "job %d has neither got the id nor been refused", r.model.sent)
		}
	}
	if !accepted {
		r.require(r.model.jobs[s.id] != nil, "a free id was refused")
		return expectation{reported: unspecified}
	}
	return r.model.accept(s)
}

func (r *repair) calls() (all []call) {
	r.tasks.locked(func() { all = slices.Clone(r.tasks.calls) })
	return all
}

func (r *repair) awaitCalls(n int) {
	for began := time.Now(); len(r.calls()) < n && time.Since(began) < patience; {
		elapse(r.quiet)
	}
}

func (r *repair) status(ctx context.Context, id string) jobstore.Record {
	return must(r.instance().System().Store().Get(ctx, r.prefix+id)) // unlike magne.Status, it has the arguments
}

var jobArgument = regexp.MustCompile(`"Job": ?(\d+)`)

// jobIn returns the number of the job that a record describes, or 0.
func jobIn(record jobstore.Record) int {
	if match := jobArgument.FindStringSubmatch(record.Args); match != nil {
		return must(strconv.Atoi(match[1]))
	}
	return 0
}

func sorted(calls []call) []call {
	return slices.SortedFunc(slices.Values(calls), func(a, b call) int { return cmp.Or(a.Job-b.Job, cmp.Compare(a.Part, b.Part)) })
}

// differenceFrom compares the runs, the records and the dead letters with the model.
func (r *repair) differenceFrom(ctx context.Context, want expectation) error {
	got := r.calls()
	if !slices.Equal(sorted(got), sorted(want.calls)) {
		return fmt.Errorf("runs: got %v, want %v", got, want.calls)
	}
	r.dead = r.deadLetters(ctx)
	for _, j := range r.model.all() {
		record := r.status(ctx, j.id)
		mustBeDead := j.stands == hasFailed || j.arrived || j.cancelled && !j.hasDueTime() || j.cancelled && j.isDurable() && j.stands == awaitsRetry
		switch {
		case j.unknown:
		case string(record.State) != j.state(), jobIn(record) != j.number:
			return fmt.Errorf("status: job %d is %s, want job %d to be %s", jobIn(record), record.State, j.number, j.state())
		case j.stands == isDone && string(record.Result) != j.result():
			return fmt.Errorf("result: got %s, want %s", record.Result, j.result())
		case mustBeDead && j.isAmong(r.dead) == j.deleted:
			return fmt.Errorf("dead letters: got %v, and job %d is deleted: %v", r.dead, j.number, j.deleted)
		}
	}
	return nil
}

// verifyMessages checks the commands that show, move or delete the messages of one id.
func (r *repair) verifyMessages(ctx context.Context, t transition, j *modelJob) {
	ofOthers := func(letters []letter) int {
		return len(filter(letters, func(l letter) bool { return r.tasks.plans[l.Job].id != j.id }))
	}
	isOwn := func(l letter) bool { return l.call == j.message() }
	isDead := (j.cancelled || j.stands == hasFailed) && j.isAmong(t.dead)
	switch t.step.op {
	case show, duplicate:
		isDelayed := j.hasDueTime() && slices.ContainsFunc(t.delayed, isOwn)
		r.require(!isDead && !isDelayed || slices.Contains(t.report.shown, j.message()), "shown: job %d is missing", j.number)
	case drop:
		r.require(t.report.count == len(t.dead)-len(r.dead), "report: %v are left of %v", r.dead, t.dead)
		r.require(ofOthers(r.dead) == ofOthers(t.dead), "other ids: %v are left of %v", r.dead, t.dead)
	case delayedCancel:
		left := r.delayedLetters(ctx)
		r.require(t.report.count == len(t.delayed)-len(left), "report: %v are left of %v", left, t.delayed)
		r.require(ofOthers(left) == ofOthers(t.delayed), "other ids: %v are left of %v", left, t.delayed)
		r.require(!j.deleted || !slices.ContainsFunc(left, isOwn), "job %d is still delayed", j.number)
	case postpone:
		isMoved := func(l letter) bool { return isOwn(l) && time.Until(l.due) > 90*time.Minute }
		isMessage := j.hasDueTime() && !j.cancelled && (j.stands == isDelayed || !j.isDurable())
		r.require(!isMessage || slices.ContainsFunc(r.delayedLetters(ctx), isMoved), "job %d has kept its time", j.number)
	}
}
