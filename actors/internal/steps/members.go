package steps

import (
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file sends members again that have not succeeded, after a replay or an undone cancellation.

// applyReplay deletes what a replay or an undone cancellation tries again, and returns the remaining rows.
func (s *Run) applyReplay(rows []durable.Row) ([]durable.Row, error) {
	retry := s.options.Replay.Retries(rows)
	forgets, added := s.options.Replay.Forgets(rows)
	var resends, gone []durable.Row
	if len(retry.Members) > 0 {
		err := s.whileClaimed(func() (err error) {
			resends, err = s.store.ForgetMembers(s.job, s.claim, retry.Members, retry.RetrySteps)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	resent := map[string]bool{}
	for _, r := range resends {
		resent[r.Name] = true
	}
	rows = slices.DeleteFunc(rows, func(r durable.Row) bool {
		if forgets != nil && forgets(r) {
			gone = append(gone, r)
			return true
		}
		return resent[r.Name] && (r.Kind == string(jobstore.StepMember) || r.Kind == durable.KindResend)
	})
	if _, err := s.put(added...); err != nil {
		return nil, err
	}
	if err := s.whileClaimed(func() error { return s.store.DeleteRows(s.job, s.claim, append(gone, retry.Obsolete...)) }); err != nil {
		return nil, err
	}
	_, err := s.put(retry.Added...)
	rows = slices.Concat(rows, added, resends)
	s.keepsMembers = s.options.Replay.KeepsMembers(rows)
	return rows, err
}

// prepareResends makes replays of the members that are to be sent again, which undoes their cancellations. It
// returns the names of those that have succeeded meanwhile, and so need no message.
func (s *Run) prepareResends(keys []jobstore.StepKey, members []job.Child) (succeeded []string, err error) {
	byTime := map[int64][]string{}
	s.mu.Lock()
	for i, k := range keys {
		row, found := s.known[jobstore.StepKey{Kind: durable.KindResend, Name: k.Name}]
		if _, sent := s.known[k]; found && !sent {
			resend := durable.ResendOf(row)
			s.markAsReplay(members[i].Headers, resend)
			if !s.used[k] {
				byTime[resend.Time] = append(byTime[resend.Time], k.Name)
			}
		}
	}
	s.mu.Unlock()
	for at, names := range byTime {
		err := s.whileClaimed(func() error {
			done, err := s.store.RestartMembers(s.job, s.claim, names, at)
			succeeded = append(succeeded, done...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return succeeded, nil
}

// markAsReplay gives a member the headers of a replay by id. The caller holds the mutex.
func (s *Run) markAsReplay(headers map[string]any, resend durable.Resend) {
	ahead := s.now - s.loaded.UnixMilli()
	at := time.UnixMilli(resend.Time - ahead).UTC().Format(time.RFC3339Nano)
	headers[job.HeaderReplays] = int64(max(s.options.Replay.Count, 1))
	headers[job.HeaderReplayedAt] = at
	headers[job.HeaderReplayClock] = fmt.Sprintf("%s %d", at, ahead)
	headers[job.HeaderResent] = at
	if resend.RetrySteps {
		headers[job.HeaderRetrySteps] = headers[job.HeaderReplays]
	}
}

// noteUnsuccessful records the end of a gather with a member that has not succeeded. From then on that counts like
// the failure of a step, which the next step may handle.
func (s *Run) noteUnsuccessful(r request, name string, keys []jobstore.StepKey) error {
	s.mu.Lock()
	if !slices.ContainsFunc(keys, func(k jobstore.StepKey) bool { return !durable.HasSucceeded(s.known[k]) }) {
		s.mu.Unlock()
		return nil
	}
	k := jobstore.StepKey{Kind: durable.KindGathered, Name: r.Name}
	end, known := s.known[k]
	if !known && s.handledGathers[name] {
		s.mu.Unlock()
		return nil
	}
	if !known {
		end = durable.Row{Kind: durable.KindGathered, Name: r.Name, Number: s.numberOf(r)}
		s.known[k] = end
	}
	s.lastFailure = max(s.lastFailure, end.Number)
	s.reportedFailure = max(s.reportedFailure, end.Number)
	s.mu.Unlock()
	if known {
		return nil
	}
	_, err := s.put(end)
	return err
}

// indexGathers notes which outcomes of members the task may have handled. The caller holds the mutex.
func (s *Run) indexGathers(rows []durable.Row) {
	gathers := durable.UnsuccessfulGathers(rows)
	if len(gathers) == 0 {
		return
	}
	s.handledUpTo = durable.HandledUpTo(rows)
	s.handledGathers = map[string]bool{}
	for _, g := range gathers {
		s.handledGathers[g.Name] = g.End > 0 && g.End <= s.handledUpTo
	}
}
