package jobstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/magne-actors/magne-actors/internal/durable"
)

// endWaits cancels the members of cancelled jobs, and then resumes those jobs. In that order, a job that is still
// suspended shows that its cancellation was interrupted.
func (s *Store) endWaits(ctx context.Context, keys []string) error {
	if err := s.cancelMembers(ctx, keys); err != nil {
		return fmt.Errorf("cancel the members: %w", err)
	}
	return s.wake(ctx, keys)
}

// finishCancellations ends the waits of all jobs that are cancelled but still suspended. A repeated cancellation
// of all unfinished jobs would not select them.
func (s *Store) finishCancellations(ctx context.Context) error {
	var keys []string
	err := s.read(ctx, statement{
		"SELECT job FROM magne_suspended u WHERE due > {now} AND (SELECT j.state FROM magne_job j WHERE j.id = u.job) = 'cancelled'",
		nil,
		func(r *sql.Rows) error {
			keys = append(keys, "")
			return r.Scan(&keys[len(keys)-1])
		},
	})
	if err != nil {
		return err
	}
	return s.endWaits(ctx, keys)
}

// cancelMembers cancels the members of durable jobs that have been cancelled, and their members in turn. A
// run records a gather before it sends the members, and learns of a cancellation by that write. So no
// member is sent that this function does not find.
func (s *Store) cancelMembers(ctx context.Context, parents []string) error {
	for len(parents) > 0 {
		members, err := s.unfinishedMembers(ctx, parents)
		if err != nil {
			return err
		}
		for batch := range slices.Chunk(members, batchRows) {
			if err := s.cancelKeys(ctx, batch); err != nil {
				return err
			}
			if err := s.wake(ctx, batch); err != nil {
				return err
			}
		}
		parents = members
	}
	return nil
}

// cancelKeys cancels the jobs with these keys that have not ended.
func (s *Store) cancelKeys(ctx context.Context, keys []string) error {
	var wait settlement
	for {
		found, err := s.recordsByKey(ctx, keys)
		if err != nil {
			return err
		}
		var records []*row
		for _, key := range keys {
			r := cmp.Or(found[key], copies{}.unused(key))
			if !r.State.Final() && !r.CancelRequested {
				records = append(records, r)
			}
		}
		if len(records) == 0 {
			if settled, err := s.settle(ctx, &wait, slices.Collect(maps.Values(found))); settled || err != nil {
				return err
			}
			continue
		}
		wait = settlement{}
		if err := s.cancelUnchanged(ctx, 0, records...); err != nil {
			return err
		}
	}
}

// unfinishedMembers returns the sorted ids of the members that have not reported to their durable parents.
func (s *Store) unfinishedMembers(ctx context.Context, parents []string) (ids []string, err error) {
	type step struct {
		job string
		StepKey
	}
	gathers := map[step]int{}
	reported := map[step]bool{}
	err = s.read(ctx, statement{
		`SELECT job, name, CASE WHEN name LIKE 'gather:%' THEN value ELSE '0' END FROM magne_step s
		WHERE job {among} AND (name LIKE 'gather:%' OR name LIKE 'member:%' AND value <> '')
		AND (SELECT 1 FROM magne_step r WHERE r.job = s.job AND r.name > 'round:' AND r.name < 'round;' LIMIT 1) IS NOT NULL`,
		[]any{encode(parents)},
		func(r *sql.Rows) error {
			var job, column, count string
			if err := r.Scan(&job, &column, &count); err != nil {
				return err
			}
			k := step{job, stepKeyOf(column)}
			if k.Kind == StepMember {
				reported[k] = true
			} else {
				gathers[k], _ = strconv.Atoi(count) // a damaged value counts as no members
			}
			return nil
		},
	})
	for g, count := range gathers {
		for n := 1; n <= count; n++ {
			if !reported[step{g.job, StepKey{durable.Numbered(g.Name, n), StepMember}}] {
				ids = append(ids, durable.MemberID(g.job, g.Name, n))
			}
		}
	}
	slices.Sort(ids) // instances that lock rows in the same order cannot deadlock
	if err != nil {
		return nil, fmt.Errorf("read the members: %w", err)
	}
	return ids, nil
}
