package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file keeps the schedules that applications define at run time. Package storedschedule has their rules.

const (
	scheduleColumns = "name, definition, queue, revision, version, done, last, COALESCE(due, 0), pause, error, {now}"
	// reserveSchedule makes the other instances leave a row alone for 10 s.
	reserveSchedule = "UPDATE magne_schedule SET due = {now} + 10000, version = version + 1"
	scheduleBatch   = 1000
	// maxScheduleError limits the bytes of an error, so that a page of failing schedules fits into a reply.
	maxScheduleError = 300
	// deletedScheduleKeep is how long the row of a deleted schedule keeps late requests from creating it again.
	deletedScheduleKeep = 24 * time.Hour
)

func intoSchedules(all *[]jobrecord.Schedule) func(*sql.Rows) error {
	return func(rows *sql.Rows) error {
		var r jobrecord.Schedule
		err := rows.Scan(&r.Name, &r.Definition, &r.Queue, &r.Revision, &r.Version, &r.Done, &r.Last, &r.Due, &r.Pause, &r.Error, &r.Now)
		*all = append(*all, r)
		return err
	}
}

// noteRow returns a function for statement.row that sets found.
func noteRow(found *bool) func(*sql.Rows) error {
	return func(*sql.Rows) error {
		*found = true
		return nil
	}
}

// newScheduleRevision is random, so that a row that is deleted and created again repeats no earlier value.
func newScheduleRevision() int64 { return 1 + rand.Int64N(1<<62) }

// Schedule returns the row of a name. If there is none, only Name and Now are set.
func (s *Store) Schedule(ctx context.Context, name string) (jobrecord.Schedule, error) {
	var found []jobrecord.Schedule
	err := s.readSingle(ctx, statement{"SELECT " + scheduleColumns + " FROM magne_schedule WHERE name = $1", []any{name}, intoSchedules(&found)})
	if err == nil && len(found) > 0 {
		return found[0], nil
	}
	r := jobrecord.Schedule{Name: name}
	if err == nil {
		err = s.readSingle(ctx, statement{sql: "SELECT {now}", row: func(rows *sql.Rows) error { return rows.Scan(&r.Now) }})
	}
	return r, err
}

// Schedules returns the schedules whose names have a prefix and follow after, sorted by name.
func (s *Store) Schedules(ctx context.Context, prefix, after string, onlyFailing bool, limit int) (found []jobrecord.Schedule, err error) {
	for _, text := range []string{prefix, after} {
		if clean(text, MaxID) != text {
			return nil, fmt.Errorf("%w: %.40q cannot be the beginning of a schedule's name", ErrInvalid, text)
		}
	}
	condition := "definition <> ''"
	if onlyFailing {
		condition = "error <> ''"
	}
	err = s.readSingle(ctx, statement{
		sql: fmt.Sprintf("SELECT %s FROM magne_schedule WHERE name >= $1 AND name < $2 AND name <> $3 AND %s ORDER BY name LIMIT %d",
			scheduleColumns, condition, limit),
		args: []any{max(prefix, after), prefix + "\U0010FFFF", after},
		row:  intoSchedules(&found),
	})
	return found, err
}

// FailingSchedules counts the schedules whose next run cannot be sent.
func (s *Store) FailingSchedules(ctx context.Context) (f jobrecord.FailingSchedules, err error) {
	err = s.poll(ctx, statement{
		sql: "SELECT (SELECT COUNT(*) FROM magne_schedule WHERE error <> ''), name, error FROM magne_schedule WHERE error <> '' ORDER BY name LIMIT 1",
		row: func(rows *sql.Rows) error { return rows.Scan(&f.Count, &f.Name, &f.Error) },
	})
	return f, err
}

// WriteSchedule writes r durably with a new revision, unless its row has changed since it was read.
func (s *Store) WriteSchedule(ctx context.Context, r jobrecord.Schedule) (written bool, err error) {
	st := statement{
		sql: fmt.Sprintf(`UPDATE magne_schedule SET definition = $2, queue = $3, revision = $4, version = $4, done = $5, last = $6, due = $7,
		pause = $8, error = $9 WHERE name = $1 AND revision = %d AND version = %d RETURNING 1`, r.Revision, r.Version),
		args: []any{r.Name, r.Definition, r.Queue, newScheduleRevision(), r.Done, r.Last, null(r.Due), r.Pause, clean(r.Error, maxScheduleError)},
		row:  noteRow(&written),
	}
	if r.Revision == 0 {
		st.sql = `INSERT INTO magne_schedule (name, definition, queue, revision, version, done, last, due, pause, error)
		VALUES ($1, $2, $3, $4, $4, $5, $6, $7, $8, $9) ON CONFLICT DO NOTHING RETURNING 1`
	}
	err = s.writeSingle(ctx, true, st)
	return written && err == nil, err
}

// RenewSchedule gives the row of r a new revision if it still has that definition. It does not disturb an instance
// that is sending a run.
func (s *Store) RenewSchedule(ctx context.Context, r jobrecord.Schedule) (written bool, err error) {
	err = s.writeSingle(ctx, true, statement{
		sql: `UPDATE magne_schedule SET revision = $3, done = CASE WHEN definition = '' THEN {now} ELSE done END
		WHERE name = $1 AND definition = $2 RETURNING 1`,
		args: []any{r.Name, r.Definition, newScheduleRevision()},
		row:  noteRow(&written),
	})
	return written && err == nil, err
}

// ReserveSchedules reserves and returns a batch of the rows that are due, except those of some queues.
func (s *Store) ReserveSchedules(ctx context.Context, except []string) (due []jobrecord.Schedule, err error) {
	selection := "SELECT name FROM magne_schedule WHERE due <= {now}"
	var args []any
	poll := s.pollRow
	if len(except) > 0 {
		selection += " AND NOT (queue {among})"
		args = []any{encode(except)}
		poll = s.poll
	}
	found := false
	if err = poll(ctx, statement{selection + " ORDER BY due LIMIT 1", args, noteRow(&found)}); err != nil || !found {
		return nil, err
	}
	err = s.writeOtherRows(ctx, false, statement{
		sql: fmt.Sprintf("%s WHERE name {in} %s ORDER BY due LIMIT %d {skipLocked} {endIn} AND {unsynced} RETURNING %s",
			reserveSchedule, selection, scheduleBatch, scheduleColumns),
		args: args,
		row:  intoSchedules(&due),
	})
	if err != nil {
		return nil, err
	}
	return due, nil
}

// ReserveSchedule reserves a row that has not changed since it was read, even if another instance had reserved it
// before. Its version is then one higher.
func (s *Store) ReserveSchedule(ctx context.Context, r jobrecord.Schedule) (reserved bool, err error) {
	err = s.writeSingle(ctx, false, statement{
		sql:  reserveSchedule + " WHERE name = $1 AND version = $2 AND {unsynced} RETURNING 1",
		args: []any{r.Name, r.Version},
		row:  noteRow(&reserved),
	})
	return reserved && err == nil, err
}

// AdvanceSchedules writes the progress of reserved rows. It skips a row that has been changed or reserved again.
func (s *Store) AdvanceSchedules(ctx context.Context, all []jobrecord.Schedule) error {
	rows := make([][]any, len(all))
	for i, r := range all {
		rows[i] = []any{r.Name, r.Version, r.Done, r.Last, null(r.Due), r.Pause, clean(r.Error, maxScheduleError)}
	}
	return twice(func() error {
		return s.writeOtherRows(ctx, false, statement{
			sql: `UPDATE magne_schedule SET version = r.version + 1, done = r.done, last = r.last, due = r.due, pause = r.pause, error = r.error FROM (
			SELECT value->>0 AS name, CAST(value->>1 AS BIGINT) AS version, CAST(value->>2 AS BIGINT) AS done, CAST(value->>3 AS BIGINT) AS last,
			  CAST(value->>4 AS BIGINT) AS due, value->>5 AS pause, value->>6 AS error FROM {rows} WHERE {unsynced}) AS r
			WHERE magne_schedule.name = r.name AND r.name || '' = r.name AND magne_schedule.version = r.version`,
			args: []any{encode(rows)},
		})
	})
}

// SweepSchedules removes the rows of the schedules that were deleted long ago. It also makes the rows due whose progress
// is more than limit ahead of the clock, because the clock has been set back.
func (s *Store) SweepSchedules(ctx context.Context, limit time.Duration) error {
	ahead := fmt.Sprintf(" WHERE done > {now} + %d AND definition <> ''", limit.Milliseconds())
	old := fmt.Sprintf(" WHERE definition = '' AND done < {now} - %d", deletedScheduleKeep.Milliseconds())
	for condition, change := range map[string]string{
		ahead: "UPDATE magne_schedule SET due = {now}, version = version + 1",
		old:   "DELETE FROM magne_schedule",
	} {
		found := false // an idle instance then writes nothing
		err := s.pollRow(ctx, statement{sql: "SELECT 1 FROM magne_schedule" + condition + " ORDER BY done LIMIT 1", row: noteRow(&found)})
		if err == nil && found {
			err = s.writeOtherRows(ctx, false, statement{sql: change + condition + " AND {unsynced}"})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
