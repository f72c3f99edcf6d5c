package jobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// longestDelay is the longest time that a message can wait in the delay queues.
const longestDelay = 366 * 24 * time.Hour

const (
	// busyInterval is the time from the start of a sweep that has deleted many records to the start of the next one.
	busyInterval = time.Second
	// busyRows is the least number of those records. For fewer, the scans cost more than deleting them: sweeping
	// every second adds about half to the CPU time of an instance that runs two jobs a second.
	busyRows = 100
)

// keepSweeping deletes expired records until ctx ends. It also runs during an outage, because it may
// make room in a full database.
//
// While many records keep expiring it sweeps every second, so that each sweep is short.
func (s *Store) keepSweeping(ctx context.Context) {
	position := new(sweepPosition)
	wait := s.sweepInterval()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		idle := s.idleInterval(wait)
		wait = s.sweepInterval()
		if s.prepare(ctx) != nil { // a newer schema must not be touched; the writer reports the error
			continue
		}
		if s.cancelInterrupted.Swap(false) && s.finishCancellations(ctx) != nil {
			s.cancelInterrupted.Store(true)
		}
		notice := time.AfterFunc(time.Minute, func() {
			s.options.Logger.Info("many job records have expired, so deleting them takes a while; jobs go first", "store", s.options.Name)
		})
		began := time.Now()
		deleted, err := s.sweep(ctx, position)
		notice.Stop()
		switch available := s.Outage() == nil; {
		case err != nil && ctx.Err() == nil && available:
			s.options.Logger.Warn("cannot delete expired job records", "store", s.options.Name, "err", err)
		case deleted >= busyRows:
			wait = busyInterval - time.Since(began)
		case deleted == 0 && available:
			wait = idle
		}
	}
}

// idleInterval returns the time until the next sweep if one finds nothing. last is the time before that one.
func (s *Store) idleInterval(last time.Duration) time.Duration {
	return max(s.sweepInterval(), min(2*last, s.options.Keep/10, s.options.KeepFailed/10, time.Minute))
}

// sweepInterval returns the shortest time between two sweeps that find nothing.
func (s *Store) sweepInterval() time.Duration {
	return min(max(min(s.options.Keep, s.options.KeepFailed)/10, time.Second), 10*time.Second)
}

// Sweep deletes the expired records and returns their number. It works in small pages and pauses
// between them, so that jobs go first. [Store.Run] does the same regularly.
//
// A job that has not ended expires Keep after its lease or due time, because its message is then
// presumably gone. A cancellation is kept until its message has arrived, and a finished step of a chain
// until the record of the next step has expired. If that message or step never comes, they are kept
// for the longest possible delay.
func (s *Store) Sweep(ctx context.Context) (deleted int, err error) {
	return s.sweep(ctx, new(sweepPosition))
}

// sweepPosition has a cursor for each scan of a sweep.
type sweepPosition struct {
	nextSteps, keys, starts, parents, holds cursor
	records, revised                        map[State]*cursor
}

func (s *Store) sweep(ctx context.Context, p *sweepPosition) (deleted int, err error) {
	s.pace.reset()
	// All statements use the same time, so that no step expires before noteNextSteps has seen it.
	now, err := s.now(ctx)
	if err == nil {
		err = s.noteNextSteps(ctx, &p.nextSteps, now)
	}
	if err == nil {
		deleted, err = s.deleteRecords(ctx, p, now)
	}
	if err == nil {
		err = s.forgetRecords(ctx, p, now)
	}
	if err != nil {
		return deleted, fmt.Errorf("store: delete expired records: %w", err)
	}
	if err := s.deleteKeys(ctx, &p.keys, now); err != nil {
		return deleted, fmt.Errorf("store: delete expired unique keys: %w", err)
	}
	if err := errors.Join(s.deleteStarts(ctx, &p.starts, now), s.deleteBacklogParents(ctx, &p.parents), s.deleteEndedHolds(ctx, &p.holds, now)); err != nil {
		return deleted, fmt.Errorf("store: delete old rows of limits: %w", err)
	}
	return deleted, nil
}

// deleteRecords scans the records of each state. Deleting a record can make the previous step or an
// earlier copy expire, so the scans that have started from the beginning are repeated while that may help.
func (s *Store) deleteRecords(ctx context.Context, p *sweepPosition, now int64) (deleted int, err error) {
	if p.records == nil {
		p.records = map[State]*cursor{}
	}
	for _, state := range States() {
		c := cmp.Or(p.records[state], new(cursor))
		p.records[state] = c
		if c.due(time.Now(), s.sweepInterval(), rereadLatest) {
			c.restart(time.Now())
		}
	}
	for states := States(); len(states) > 0; {
		before := deleted
		var again []State
		for _, state := range states {
			c := p.records[state]
			whole := c.reading
			n, err := s.advance(ctx, s.recordScan(state, now), c)
			deleted += n
			if err != nil {
				return deleted, err
			}
			if whole && c.refused {
				again = append(again, state)
			}
		}
		if deleted == before {
			break
		}
		for _, state := range again {
			p.records[state].restart(time.Now())
		}
		states = again
	}
	return deleted, nil
}

func (s *Store) recordScan(state State, now int64) *scan {
	before := now - s.keep(state).Milliseconds()
	return &scan{
		table: "magne_job", key: "id", indexed: fmt.Sprintf("state = '%s'", state), before: before,
		likely: fmt.Sprint("COALESCE(until, 0) < ", before, s.noReplacedJob(now), s.notInBacklog(state)), change: "DELETE FROM magne_job",
		condition: s.expired(state, now) + s.noReplacedJob(now) + " AND NOT " + hasRecord("magne_job.id || '"+copyMark+"'"),
	}
}

// notInBacklog returns the part of an expiry condition which says that the job does not wait for a limit.
func (s *Store) notInBacklog(state State) string {
	if state != Waiting {
		return ""
	}
	return " AND (SELECT 1 FROM magne_backlog b WHERE b.id = magne_job.id LIMIT 1) IS NULL"
}

// keep returns the shortest time for which a record in this state is kept.
func (s *Store) keep(state State) time.Duration {
	if state == Failed || state == Cancelled {
		return s.options.KeepFailed
	}
	return s.options.Keep
}

func (s *Store) deleteKeys(ctx context.Context, c *cursor, now int64) error {
	if c.due(time.Now(), s.sweepInterval(), rereadLatest) {
		c.restart(time.Now())
	}
	before := now - s.options.Keep.Milliseconds()
	_, err := s.advance(ctx, &scan{
		table: "magne_key", key: "key", indexed: "true", before: before, likely: "true", change: "DELETE FROM magne_key",
		condition: fmt.Sprintf("updated < %d AND (SELECT 1 FROM magne_job j WHERE j.id = magne_key.job AND j.state || '' = 'running') IS NULL", before),
	}, c)
	return err
}

// hasRecord returns the condition that a record has the given key. As a scalar subquery, it is always
// a lookup in the primary key, whereas PostgreSQL may turn EXISTS into a join that reads the whole table.
func hasRecord(key string) string {
	return "(SELECT 1 FROM magne_job other WHERE other.id = " + key + ") IS NOT NULL"
}

// noteNextSteps marks the finished steps whose next step has a record. When that record is gone later,
// the mark tells that it has expired, and is not still to come. The margin is for a next step that has
// ended before the outcome of its predecessor was written.
func (s *Store) noteNextSteps(ctx context.Context, c *cursor, now int64) error {
	const (
		margin   = time.Minute
		unmarked = "next IS NOT NULL AND until IS NULL"
	)
	// The next step of an old record may arrive at any time, and must be seen before it expires.
	latest := min(s.options.Keep/2, s.options.KeepFailed/2, rereadLatest)
	sc := &scan{
		table: "magne_job", key: "id", indexed: "state = 'done'", before: now - (s.options.Keep - margin).Milliseconds(), likely: unmarked,
		change: "UPDATE magne_job SET until = 0", condition: "state = 'done' AND " + unmarked + " AND " + hasRecord("magne_job.next"),
	}
	if c.reading { // an error has interrupted it
		if _, err := s.advance(ctx, sc, c); err != nil {
			return err
		}
	}
	if c.due(time.Now(), s.sweepInterval(), latest) {
		c.restart(time.Now())
	}
	_, err := s.advance(ctx, sc, c)
	return err
}

// expired returns the condition for the records in a state that have expired at the time now. It
// is asked only about records whose columns updated and until are older than Store.keep.
func (s *Store) expired(state State, now int64) string {
	older := func(age time.Duration) string {
		return fmt.Sprintf("updated < %d AND COALESCE(until, 0) < %[1]d", now-age.Milliseconds())
	}
	keep := s.keep(state)
	longer := max(s.options.Keep, s.options.KeepFailed)
	where := fmt.Sprintf("state = '%s' AND %s", state, older(keep))
	if state == Running || state == Cancelled { // the error has this reason once the message is a dead letter
		where += fmt.Sprintf(` AND (cancelled IS NULL OR error LIKE '%%"reason":"cancelled"%%' OR cancelled < %d)`, now-(longestDelay+keep).Milliseconds())
	}
	unfinished := state == Running || state == Waiting
	if unfinished { // its steps would run again if its message arrives after all
		where += fmt.Sprintf(" AND (queue IS NULL OR (SELECT 1 FROM magne_step w WHERE w.job = magne_job.id LIMIT 1) IS NULL OR %s)", older(longestDelay+keep))
	}
	switch state {
	case Done:
		where += fmt.Sprintf(" AND (next IS NULL OR (until = 0 OR %s) AND NOT %s)", older(longestDelay+keep), hasRecord("magne_job.next"))
	case Running, Waiting, Failed, Cancelled:
		// The record of a later step, such as order-17.2, keeps its chain's id known. It must not expire
		// before the earlier steps, or while its message waits in a long queue.
		where += fmt.Sprintf(" AND (id NOT LIKE '%%._' AND id NOT LIKE '%%.__' OR %s)", older(longer))
	default:
	}
	return where
}
