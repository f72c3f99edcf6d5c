package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file finds the waits of a durable task that count as successes. A healthy job may take days to finish, and
// one that waits has not failed so far. But reaching a wait says nothing about the steps after it.

// waitSample is how many waiting jobs are read before the last failure, and how many after it.
const waitSample = 50

// hasReachedWait is true for a durable job that sleeps, or waits for a signal or other jobs.
func hasReachedWait() string {
	return fmt.Sprintf("(error IS NULL AND until - updated >= %d)", suspendedFor.Milliseconds())
}

// countWaits counts the waits that the job with the given key has reached.
func countWaits(key string) string {
	return fmt.Sprintf(`(SELECT COUNT(*) FROM magne_step p WHERE p.job = %s AND (
  p.name LIKE 'sleep:%%' OR p.name LIKE 'wait:%%' OR p.name LIKE 'signal:%%' OR p.name LIKE 'gather:%%'))`, key)
}

// hasRestarted is true if the job in the table "jobs" has finished a round, which has removed its earlier waits.
const hasRestarted = `(SELECT 1 FROM magne_step p WHERE p.job = jobs.id AND p.name >= 'round:1' AND p.name < 'round;' LIMIT 1) IS NOT NULL`

// addHealthyWaits adds the waits of the jobs that have got further than the one that has failed last, and corrects LastWait.
// It returns the successes in order.
func (s *Store) addHealthyWaits(ctx context.Context, t *jobrecord.TaskSummary, task, failedKey string, successes []time.Time) ([]time.Time, error) {
	query := fmt.Sprintf(`SELECT updated FROM (
  SELECT * FROM (SELECT id, updated %[1]s AND updated >= 0 AND updated <= $2 AND %[2]s ORDER BY updated DESC LIMIT %[3]d) AS earlier UNION ALL
  SELECT * FROM (SELECT id, updated %[1]s AND updated > $2 AND %[2]s ORDER BY updated LIMIT %[3]d) AS later
) AS jobs WHERE %[4]s > %[5]s OR %[6]s ORDER BY updated`, ofTask(Waiting), hasReachedWait(), waitSample, countWaits("jobs.id"), countWaits("$3"), hasRestarted)
	t.LastWait = time.Time{}
	err := s.read(ctx, statement{query, []any{task, t.LastFailure.UnixMilli(), failedKey}, func(r *sql.Rows) error {
		err := r.Scan(fromMillis(&t.LastWait))
		successes = append(successes, t.LastWait)
		return err
	}})
	slices.SortFunc(successes, time.Time.Compare)
	return successes, err
}
