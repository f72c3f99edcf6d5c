package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file reads the figures of each task for the web UI. Every query reads ranges of the index magne_job_task.

const (
	// maxTaskKeys limits the pairs of a state and a task that are read, because senders choose the names.
	maxTaskKeys = 5000
	// durationSample and failureSample are how many records stand for the others.
	durationSample = 50
	failureSample  = 20
)

// taskKeys skips from each key of the index to the next.
const taskKeys = `WITH RECURSIVE keys(name, n) AS (
  SELECT CAST('' AS TEXT), 0 UNION ALL
  SELECT (SELECT state || ':' || task FROM magne_job WHERE state || ':' || task > name ORDER BY state || ':' || task LIMIT 1), n + 1
  FROM keys WHERE name IS NOT NULL AND n < %d)
SELECT name, (SELECT updated FROM magne_job WHERE state || ':' || task = name || '' ORDER BY updated DESC LIMIT 1)
FROM keys WHERE name > '' ORDER BY 2 DESC`

// TaskNames returns the tasks that have unfinished jobs, or records that have changed since the given time. The
// most recently changed come first.
func (s *Store) TaskNames(ctx context.Context, since time.Time) (names []string, err error) {
	seen := map[string]bool{}
	err = s.read(ctx, statement{sql: fmt.Sprintf(taskKeys, maxTaskKeys), row: func(r *sql.Rows) error {
		var key string
		var updated int64
		err := r.Scan(&key, &updated)
		state, name, _ := strings.Cut(key, ":")
		unfinished := !State(state).Final() && updated >= 0 // see Store.forgetRecord
		if name != "" && !seen[name] && (unfinished || updated >= since.UnixMilli()) {
			seen[name] = true
			names = append(names, name)
		}
		return err
	}})
	if err != nil {
		return nil, fmt.Errorf("store: list the tasks: %w", err)
	}
	return names, nil
}

// ofTask selects the records of the task $1 in one state.
func ofTask(state State) string {
	return fmt.Sprintf("FROM magne_job j WHERE state || ':' || task = '%s:' || $1", state)
}

// ShortestKeep returns the time for which the records of all ended jobs are kept.
func (s *Store) ShortestKeep() time.Duration { return min(s.options.Keep, s.options.KeepFailed) }

// CountHour counts the records of each task in one state, for the hour that begins at from. It leaves out those
// older than ShortestKeep, so that the numbers of all states can be compared. One query has all tasks and not all
// hours, because PostgreSQL reads the table too, and keeps the pages of one hour in its cache.
func (s *Store) CountHour(ctx context.Context, tasks []string, state State, from time.Time) (map[string]int64, error) {
	counts := map[string]int64{}
	start := max(from.UnixMilli(), time.Now().Add(-s.ShortestKeep()).UnixMilli())
	end := from.Add(time.Hour).UnixMilli()
	if len(tasks) == 0 || start >= end {
		return counts, nil
	}
	args := []any{start, end}
	var values []string
	for _, task := range tasks {
		args = append(args, task)
		values = append(values, fmt.Sprintf("(CAST($%d AS TEXT))", len(args)))
	}
	query := fmt.Sprintf(`WITH tasks(name) AS (VALUES %s) SELECT name,
  (SELECT COUNT(*) FROM magne_job WHERE state || ':' || task = '%s:' || name AND updated >= $1 AND updated < $2) FROM tasks`, strings.Join(values, ", "), state)
	err := s.read(ctx, statement{query, args, func(r *sql.Rows) error {
		var task string
		var n int64
		err := r.Scan(&task, &n)
		counts[task] = n
		return err
	}})
	if err != nil {
		return nil, fmt.Errorf("store: count the jobs of each task: %w", err)
	}
	return counts, nil
}

// SummarizeTask reads the successes and failures of a task, for the period that begins at since.
func (s *Store) SummarizeTask(ctx context.Context, task string, since time.Time) (t jobrecord.TaskSummary, err error) {
	successes, err := s.addSuccesses(ctx, &t, task, since)
	var failedKey string
	if err == nil {
		failedKey, err = s.addLastFailure(ctx, &t, task, since)
	}
	if err == nil && t.LastFailure.After(t.LastSuccess) && !t.LastWait.IsZero() {
		successes, err = s.addHealthyWaits(ctx, &t, task, failedKey, successes)
	}
	if err == nil && t.LastFailure.After(t.LastHealthy()) {
		err = s.addFailureSeries(ctx, &t, task, successes[max(len(successes)-failureSample, 0):])
	}
	if err != nil {
		return t, fmt.Errorf("store: read the jobs of task %q: %w", task, err)
	}
	return t, nil
}

// addSuccesses also returns when the successes that it has read have ended, in order. It orders the durations by
// their start, because the short jobs of a batch end first.
func (s *Store) addSuccesses(ctx context.Context, t *jobrecord.TaskSummary, task string, since time.Time) (ends []time.Time, err error) {
	query := fmt.Sprintf(`SELECT updated, started FROM (
  SELECT * FROM (SELECT id, updated, started %[1]s AND updated >= $2 ORDER BY updated LIMIT %[2]d) AS oldest UNION
  SELECT * FROM (SELECT id, updated, started %[1]s AND updated >= 0 ORDER BY updated DESC LIMIT %[2]d) AS newest
) AS successes ORDER BY started, id`, ofTask(Done), durationSample)
	var took []time.Duration
	err = s.read(ctx, statement{query, []any{task, since.UnixMilli()}, func(r *sql.Rows) error {
		var started, ended time.Time
		err := r.Scan(fromMillis(&ended), fromMillis(&started))
		ends = append(ends, ended)
		if !started.IsZero() {
			took = append(took, max(ended.Sub(started), 0))
		}
		return err
	}})
	slices.SortFunc(ends, time.Time.Compare)
	if len(ends) > 0 {
		t.LastSuccess = ends[len(ends)-1]
	}
	t.Earlier = took[:len(took)/2]
	t.Recent = took[len(took)/2:]
	return ends, err
}

// addLastFailure also counts the retries and finds the last wait, because all need to read the waiting records.
// It returns the key of the job that has failed last.
func (s *Store) addLastFailure(ctx context.Context, t *jobrecord.TaskSummary, task string, since time.Time) (key string, err error) {
	// The query does not use waitingKind, which would look up each job in other tables.
	count := fmt.Sprintf(`SELECT COUNT(*), COUNT(CASE WHEN is_retrying AND NOT is_suspended THEN 1 END), COUNT(CASE WHEN is_suspended AND has_failed THEN 1 END),
  COALESCE(MAX(CASE WHEN has_failed THEN updated END), 0), MAX(CASE WHEN is_suspended AND NOT has_error THEN updated END)
FROM (SELECT updated, error IS NOT NULL AS has_error, until - updated >= %d AS is_suspended, %s AS has_failed,
  error IS NOT NULL AND until > {now} AND NOT %s AS is_retrying %s AND updated >= 0 ORDER BY updated DESC LIMIT %d) AS jobs`,
		suspendedFor.Milliseconds(), s.waitsAfterFailure(), isSnooze, ofTask(Waiting), MaxCount)
	var waiting, lastRetry int64
	err = s.read(ctx, statement{count, []any{task}, func(r *sql.Rows) error {
		return r.Scan(&waiting, &t.Retrying, &t.StepRetries, &lastRetry, fromMillis(&t.LastWait))
	}})
	if err != nil {
		return "", err
	}
	t.Capped = waiting >= MaxCount
	newest := fmt.Sprintf(`SELECT * FROM (SELECT updated, error, id, failures %s AND updated >= $2 ORDER BY updated DESC LIMIT 1) AS failed UNION ALL
SELECT * FROM (SELECT updated, error, id, failures %s AND updated >= 0 AND updated <= $3 AND %s ORDER BY updated DESC LIMIT 1) AS retried
ORDER BY 1 DESC LIMIT 1`, ofTask(Failed), ofTask(Waiting), s.waitsAfterFailure())
	err = s.read(ctx, statement{newest, []any{task, since.UnixMilli(), lastRetry}, func(r *sql.Rows) error {
		var f Failure
		var attempts []FailedAttempt
		err := r.Scan(fromMillis(&t.LastFailure), fromJSON(&f), &key, fromJSON(&attempts))
		t.LastFailure = failedAt(t.LastFailure, f, attempts)
		t.LastError = f.Message
		if f.Kind != "" && !strings.HasPrefix(f.Message, f.Kind) {
			t.LastError = f.Kind + ": " + f.Message
		}
		return err
	}})
	return key, err
}

// failedAt returns when a job that has last changed at updated has failed with f. That is earlier if a cancellation
// has been undone since, or the retry has been rescheduled.
func failedAt(updated time.Time, f Failure, attempts []FailedAttempt) time.Time {
	if len(attempts) == 0 || f.Reason != "" {
		return updated
	}
	last := attempts[len(attempts)-1]
	ended := last.Started.Add(time.Duration(last.Seconds * float64(time.Second)))
	if last.Seconds == 0 || last.Kind != f.Kind || updated.Sub(ended) < time.Second { // writing the record takes a moment
		return updated
	}
	return ended
}

// waitsAfterFailure is true for the retry of a job or a step, and for a job whose task is unknown. The snoozes of Celery and Dramatiq, and some stored ones,
// are not marked, but add no failed attempt.
func (s *Store) waitsAfterFailure() string {
	return fmt.Sprintf("(error IS NOT NULL AND (failures IS NOT NULL OR until - updated >= %d OR %s) AND NOT %s)", suspendedFor.Milliseconds(), hasUnknownTask, isSnooze)
}
