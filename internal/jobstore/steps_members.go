package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/internal/durable"
)

// This file lets the members of a gather run again after a replay of their parent, or after its cancellation was
// undone. internal/durable/members.go chooses them.

// noteCancelledMember notes on the parent of a member that the member was cancelled by itself, so that the parent
// does not undo that. The id does not show where the parent's id ends, so each possibility is tried.
func (s *Store) noteCancelledMember(ctx context.Context, id string) error {
	last := strings.LastIndex(id, "/")
	if _, err := strconv.Atoi(id[last+1:]); err != nil {
		return nil //nolint:nilerr // it is not the id of a member
	}
	var rows [][]any
	for i := range max(last, 0) {
		if id[i] == '/' {
			rows = append(rows, []any{id[:i], StepKey{id[i+1 : last], StepGather}.column(), durable.KindCancelled + ":" + id[i+1:]})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	return s.writeSingle(ctx, true, statement{
		sql: `INSERT INTO magne_step (job, name, number, at, value)
		SELECT r.job, r.name, 0, {now}, 'true' FROM (SELECT value->>0 AS job, value->>1 AS gather, value->>2 AS name FROM {rows}) AS r
		WHERE (SELECT 1 FROM magne_step g WHERE g.job = r.job AND g.name = r.gather) IS NOT NULL
		ON CONFLICT (job, name) DO UPDATE SET at = excluded.at`,
		args: []any{encode(rows)},
	})
}

// cancelledAlone returns the keys of the members of these jobs that were cancelled by themselves, and still are.
func (s *Store) cancelledAlone(ctx context.Context, parents []string) (alone map[string]bool, err error) {
	alone = map[string]bool{}
	err = s.read(ctx, statement{
		`SELECT job || '/' || substr(name, length('cancelled:') + 1) FROM magne_step s
		WHERE job {among} AND name > 'cancelled:' AND name < 'cancelled;' AND (SELECT 1 FROM magne_job j
		  WHERE j.id = s.job || '/' || substr(s.name, length('cancelled:') + 1) AND j.cancelled <= s.at AND j.state <> 'done') IS NOT NULL`,
		[]any{encode(parents)},
		func(r *sql.Rows) error {
			var key string
			err := r.Scan(&key)
			alone[key] = true
			return err
		},
	})
	return alone, err
}

// noteUndone tells the next run of these jobs to send the members again that were cancelled with them.
func (s *Store) noteUndone(ctx context.Context, keys []string) error {
	return s.writeOtherRows(ctx, true, statement{
		sql: `INSERT INTO magne_step (job, name, number, at, value)
		SELECT DISTINCT job, '` + durable.KindUndone + `:', 0, {now}, 'true' FROM magne_step WHERE job {among} AND name > 'gather:' AND name < 'gather;'
		ON CONFLICT (job, name) DO UPDATE SET at = excluded.at`,
		args: []any{encode(keys)},
	})
}

// restartMembers makes the records of members say waiting, unless they have failed or were cancelled after a time.
// The first message of such a member may still be queued, so it must find its own members restored too. A suspended
// member keeps its claim, without which its message would wait for the record's due time.
func (s *Store) restartMembers(ctx context.Context, keys []string, before int64) error {
	for batch := range slices.Chunk(keys, batchRows) {
		if err := s.restoreMembers(ctx, batch, before); err != nil {
			return err
		}
		err := s.write(ctx, true, statement{
			sql: fmt.Sprintf(`UPDATE magne_job SET state = 'waiting', version = version + 1, updated = {now},
			  claim = CASE WHEN until - updated >= %[1]d THEN claim ELSE 0 END,
			  until = {now} + CASE WHEN until - updated >= %[1]d THEN %[1]d ELSE 0 END, cancelled = NULL, progress = NULL, error = NULL
			WHERE id {among} AND (state || '' = 'failed' AND updated <= $2 OR state || '' = 'cancelled' AND COALESCE(cancelled, 0) <= $2)`,
				suspendedFor.Milliseconds()),
			args: []any{encode(batch), before},
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// restoreMembers undoes the cancellations of those members of the parents that are still in their queues. The
// others are dead letters, which the next run of their parent sends again.
func (s *Store) restoreMembers(ctx context.Context, parents []string, before int64) error {
	if err := s.noteUndone(ctx, parents); err != nil {
		return err
	}
	members, err := s.unfinishedMembers(ctx, parents)
	if err != nil || len(members) == 0 {
		return err
	}
	alone, err := s.cancelledAlone(ctx, parents)
	if err != nil {
		return err
	}
	records, err := s.recordsByKey(ctx, members)
	if err != nil {
		return err
	}
	members = slices.DeleteFunc(members, func(key string) bool {
		return alone[key] || records[key] == nil || !records[key].awaitsCancellation()
	})
	return s.restartMembers(ctx, members, before)
}

// memberKey returns the key of the record of a job's member.
func memberKey(parent, member string) string {
	i := strings.LastIndex(member, "/")
	n, _ := strconv.Atoi(member[i+1:]) // the name is from durable.Numbered
	return durable.MemberID(parent, member[:i], n)
}

// ForgetMembers deletes the outcomes of members of a claimed job, except of those that were cancelled by themselves.
// It returns the rows that say so, which it writes first, because they keep an earlier cancellation from being reported.
func (s *Store) ForgetMembers(ctx context.Context, c *Claim, members []string, retrySteps bool) (resends []durable.Row, err error) {
	alone, err := s.cancelledAlone(ctx, []string{c.key})
	if err != nil {
		return nil, err
	}
	now, err := s.now(ctx)
	if err != nil {
		return nil, err
	}
	var outcomes []durable.Row
	for _, name := range members {
		if !alone[memberKey(c.key, name)] {
			resends = append(resends, durable.Resend{Time: now, RetrySteps: retrySteps}.Row(name))
			outcomes = append(outcomes, durable.Row{Kind: string(StepMember), Name: name})
		}
	}
	if err := s.DeleteRows(ctx, c, resends); err != nil { // those of an earlier replay
		return nil, err
	}
	if err := s.RecordRows(ctx, c, resends); err != nil {
		return nil, err
	}
	if now, err = s.now(ctx); err != nil {
		return nil, err
	}
	for i := range outcomes {
		outcomes[i].At = now
	}
	return resends, s.DeleteRows(ctx, c, outcomes)
}

// RestartMembers prepares the records of members that a claimed job is about to send again, as of a time by the
// database's clock. It returns the members that have succeeded meanwhile, whose results it has reported instead.
func (s *Store) RestartMembers(ctx context.Context, c *Claim, members []string, at int64) (succeeded []string, err error) {
	keys := make([]string, len(members))
	for i, name := range members {
		keys[i] = memberKey(c.key, name)
	}
	found := snapshot{}
	if err := s.load(ctx, found, keys...); err != nil {
		return nil, err
	}
	var results []*stepValue
	for i, name := range members {
		if r := found[keys[i]].find(func(r *row) bool { return r.State == Done }); r != nil {
			succeeded = append(succeeded, name)
			results = append(results, s.memberValue(Membership{c.key, name}, &r.Record))
		}
	}
	if err := s.putAndWait(ctx, results...); err != nil {
		return nil, err
	}
	if err := s.restartMembers(ctx, slices.Sorted(slices.Values(keys)), at); err != nil {
		return nil, err
	}
	// A cancellation of the parent before this point has skipped the members, because they had ended.
	own, err := s.recordsByKey(ctx, []string{c.key})
	if err != nil || own[c.key] == nil || !own[c.key].CancelRequested {
		return succeeded, err
	}
	c.cancelled.Store(true)
	return succeeded, s.cancelMembers(ctx, []string{c.key})
}

// reportOf returns the value for the parent of the job j, which has ended, or nil if there is no parent.
func (s *Store) reportOf(j *Job, r *Record) *stepValue {
	v := s.memberValue(j.Member, r)
	refused := r.Error != nil && r.Error.Reason == "id_reused"
	if v != nil && (r.State == Cancelled || refused) {
		v.stopped = &stoppedMember{key: j.ID, replayed: j.replayedInDatabaseTime()}
	}
	return v
}

// replayedInDatabaseTime returns when j was last replayed, by the database's clock, or 0.
func (j *Job) replayedInDatabaseTime() int64 { return max(j.replayedAt()+j.origin.ReplayOffset, 0) }

// ReplayedAt returns when the claimed job was last replayed, by the database's clock, or 0.
func (*Store) ReplayedAt(c *Claim) int64 { return c.job.replayedInDatabaseTime() }

// mayBeSentAgain reports whether a replay may send a member again although it has succeeded. Its record must then be
// kept as long as a dead letter's. That is so if the member has a dead letter, or its parent has another outcome of
// it, such as a timeout. report has been written.
func (c *Claim) mayBeSentAgain(report *stepValue) bool {
	return !c.job.Replayed.IsZero() || report.written && !durable.HasSucceeded(durable.Row{Value: []byte(report.value)})
}
