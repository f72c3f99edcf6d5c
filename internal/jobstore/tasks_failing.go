package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file finds the jobs of a task that have failed since its last success, and how often the task usually fails.

// failureSeries adds up a sample of the jobs that have failed, or that wait after a failure.
type failureSeries struct {
	successes []time.Time // the newest, in order
	// since is the last success. Without one, it is the time before which a success may have expired.
	since time.Time

	jobs       int
	first      time.Time
	recoveries map[int]bool // the indexes of the successes that followed a failure
}

func newFailureSeries(successes []time.Time, keptSince time.Time) *failureSeries {
	f := &failureSeries{successes: successes, since: keptSince, recoveries: map[int]bool{}}
	if len(successes) > 0 {
		f.since = successes[len(successes)-1]
	}
	return f
}

// addFailureSeries reads the oldest and the newest failures after the last success, and the newest before it.
func (s *Store) addFailureSeries(ctx context.Context, t *jobrecord.TaskSummary, task string, successes []time.Time) error {
	f := newFailureSeries(successes, time.Now().Add(-s.options.Keep))
	from := f.since
	if len(successes) > 0 {
		from = successes[0]
	}
	query := fmt.Sprintf(`WITH retried AS (SELECT * FROM (
  SELECT id, attempt, updated, %[6]s AS has_failed %[3]s AND updated > $2 ORDER BY updated DESC LIMIT %[5]d) AS jobs WHERE has_failed)
SELECT state, updated, error, %[1]s FROM magne_job WHERE id IN (
  SELECT id FROM (SELECT id %[2]s AND updated > $2 ORDER BY updated LIMIT %[4]d) AS oldest UNION ALL
  SELECT id FROM (SELECT id %[2]s AND updated > $2 ORDER BY updated DESC LIMIT %[4]d) AS newest UNION ALL
  SELECT id FROM (SELECT id FROM retried ORDER BY attempt DESC, updated LIMIT %[4]d) AS most_attempts UNION ALL
  SELECT id FROM (SELECT id FROM retried ORDER BY attempt, updated DESC LIMIT %[4]d) AS fewest_attempts UNION ALL
  SELECT id FROM (SELECT id %[2]s AND updated > $3 AND updated <= $2 ORDER BY updated DESC LIMIT %[4]d) AS failed_before UNION ALL
  SELECT id FROM (SELECT id %[3]s AND updated > $3 AND updated <= $2 AND %[6]s ORDER BY updated DESC LIMIT %[4]d) AS retried_before)`,
		"failures", ofTask(Failed), ofTask(Waiting), failureSample, MaxCount, s.waitsAfterFailure())
	err := s.read(ctx, statement{query, []any{task, max(f.since.UnixMilli(), 0), max(from.UnixMilli(), 0)}, func(rows *sql.Rows) error {
		var r Record
		var failure storedFailure
		err := rows.Scan(&r.State, fromMillis(&r.Updated), fromJSON(&failure), fromJSON(&r.Failures))
		r.Error = &failure.Failure
		if hasRecovered := failure.Progressed && len(r.Failures) > 1; !hasRecovered { // from the failure of an earlier step
			f.add(&r)
		}
		return err
	}})
	t.FailedJobs = f.jobs
	t.FailedNeeded = f.needed()
	t.FirstFailure = f.first
	return err
}

// add leaves a job out of the series if it had failed before the last success, because the few bad jobs of a batch
// are still retried when the others are done.
func (f *failureSeries) add(r *Record) {
	if r.Error != nil && (r.Error.Reason == jobrecord.ReasonExpected || r.Error.Reason == jobrecord.ReasonDependency) {
		return
	}
	failed := r.Updated
	isFirstFailure := r.State == Failed
	if len(f.successes) == 0 && len(r.Failures) > maxFailures && !r.Failures[0].Started.After(f.since) {
		failed = r.Failures[1].Started // the job has kept failing for longer than a success is kept
	} else if len(r.Failures) > 0 {
		failed = r.Failures[0].Started
		isFirstFailure = len(r.Failures) < maxFailures || r.Failures[0].Attempt == 1 // a stored history may lack the first one
	}
	if !failed.After(f.since) {
		if next, _ := slices.BinarySearchFunc(f.successes, failed, time.Time.Compare); next > 0 {
			f.recoveries[next] = true
		}
		return
	}
	if isFirstFailure || len(f.successes) == 0 {
		f.jobs++
	}
	if f.first.IsZero() || failed.Before(f.first) {
		f.first = failed
	}
}

// needed is at most failureSample, because a longer series may not be read whole.
func (f *failureSeries) needed() int {
	return jobrecord.FailuresNeeded(int64(len(f.successes)), int64(len(f.recoveries)), failureSample)
}
