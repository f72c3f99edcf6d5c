package storetest

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func testTaskFigures(t *testing.T, db *sql.DB) {
	const task = "shop:it's $1 {now}"
	s := Start(t, db, jobstore.Options{Keep: 100 * time.Hour})
	r := s
	from := time.Now().Truncate(time.Second).Add(-3 * time.Hour)
	at := func(minute int) time.Time { return from.Add(time.Duration(minute) * time.Minute) }
	// record ends a job at the given minute, after an attempt of the given minutes.
	record := func(task string, state jobstore.State, minute, minutes int) {
		id := fmt.Sprint("job", minute)
		c := Claim(t, s, jobstore.Job{ID: id, Queue: "work", Task: task}, jobstore.Run)
		outcome := jobstore.Outcome{State: state, After: time.Hour}
		if state != jobstore.Done {
			outcome.Error = &jobstore.Failure{Kind: "KeyError", Message: id}
			r.NoteFailure(c, outcome.Error, at(minute-minutes))
		}
		Finish(s, c, outcome)
		Must(db.Exec(fmt.Sprintf("UPDATE magne_job SET started = %d, updated = %d WHERE id = '%s'", at(minute-minutes).UnixMilli(), at(minute).UnixMilli(), id)))(t)
	}
	record("old", jobstore.Done, -20, 1)
	record("unfinished", jobstore.Waiting, -10, 1)
	record(task, jobstore.Done, 0, 1)
	record(task, jobstore.Failed, 5, 1)
	record(task, jobstore.Done, 59, 2)
	record(task, jobstore.Done, 60, 9)
	record(task, jobstore.Failed, 130, 10)
	record(task, jobstore.Waiting, 135, 100) // it failed before the last success
	record(task, jobstore.Waiting, 140, 70)

	Want(t, "names", fmt.Sprint(Must(r.TaskNames(t.Context(), from))(t)), "["+task+" unfinished]")
	count := func(state jobstore.State, minute int) string {
		counts := Must(r.CountHour(t.Context(), []string{"old", task}, state, at(minute)))(t)
		return fmt.Sprint(counts["old"], counts[task])
	}
	Want(t, "done before the period", count(jobstore.Done, -60), "1 0")
	Want(t, "done in the first hour", count(jobstore.Done, 0), "0 2")
	Want(t, "done in the second hour", count(jobstore.Done, 60), "0 1")
	Want(t, "failed", count(jobstore.Failed, 0), "0 1")
	brief := Must(jobstore.Open(t.Context(), db, jobstore.Options{Keep: 170 * time.Minute}))(t)
	Want(t, "done within a short keep", Must(brief.CountHour(t.Context(), []string{task}, jobstore.Done, from))(t)[task], 1)
	Want(t, "failed within that time", Must(brief.CountHour(t.Context(), []string{task}, jobstore.Failed, from))(t)[task], 0)
	got := Must(r.SummarizeTask(t.Context(), task, from))(t)
	Want(t, "the summary", fmt.Sprint(got), fmt.Sprint(jobrecord.TaskSummary{
		Retrying: 2, LastSuccess: at(60).UTC(), Earlier: []time.Duration{time.Minute}, Recent: []time.Duration{9 * time.Minute, 2 * time.Minute},
		LastFailure: at(140).UTC(), LastError: "KeyError: job140", FailedJobs: 2, FailedNeeded: 13, FirstFailure: at(70).UTC(),
	}))

	record(task, jobstore.Done, 150, 1)
	Want(t, "failures after a new success", Must(r.SummarizeTask(t.Context(), task, from))(t).FailedJobs, 0)

	for day := range 3 {
		record("weekly", jobstore.Failed, 160-day*7*24*60, 1)
	}
	Want(t, "failures among which successes may have expired", Must(r.SummarizeTask(t.Context(), "weekly", from))(t).FailedJobs, 1)

	for minute := 161; minute < 167; minute += 2 {
		record("uneven", jobstore.Done, minute, 0)
		record("uneven", jobstore.Waiting, minute+1, 0)
	}
	Want(t, "the series for a task whose bad jobs wait", Must(r.SummarizeTask(t.Context(), "uneven", from))(t).FailedNeeded, 20)

	snooze := jobstore.Outcome{State: jobstore.Waiting, After: time.Hour, Error: &jobstore.Failure{Message: "not ready"}}
	Finish(s, Claim(t, s, jobstore.Job{ID: "snoozed", Queue: "work", Task: "polls"}, jobstore.Run), snooze)
	Want(t, "a task that snoozes", fmt.Sprint(Must(r.SummarizeTask(t.Context(), "polls", from))(t)), fmt.Sprint(jobrecord.TaskSummary{Retrying: 1}))

	suspend := func(id string, kind jobstore.StepKind, failure *jobstore.Failure) {
		written := make(chan bool, 1)
		wait := jobstore.Wait{StepKey: jobstore.StepKey{Kind: kind, Name: "trial"}, Timeout: time.Hour}
		c := Claim(t, s, jobstore.Job{ID: id, Queue: "work", Task: "order"}, jobstore.Run)
		r.SuspendWith(c, jobstore.Suspension{Waits: []jobstore.Wait{wait}, Message: []byte("{}")}, nil, failure, func(ok bool) { written <- ok })
		Want(t, "suspended", <-written, true)
	}
	record("order", jobstore.Failed, 170, 1)
	suspend("sleeps", jobstore.StepSleep, nil)
	Must(db.Exec("UPDATE magne_job SET updated = updated - 1000 WHERE id = 'sleeps'"))(t)
	suspend("retries a step", durable.KindRetry, &jobstore.Failure{Message: "no stock"})
	got = Must(r.SummarizeTask(t.Context(), "order", from))(t)
	Want(t, "jobs that retry a step", got.StepRetries, 1)
	Want(t, "a sleep counts as a success", got.LastWait.After(at(170)) && got.FailedJobs == 0, true)
}
