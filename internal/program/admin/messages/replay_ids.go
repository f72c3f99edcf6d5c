package messages

import (
	"context"
	"errors"
	"fmt"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// This file decides which dead letters a replay leaves, because they would not run or would run the wrong job.

// choose returns one dead letter for each id, or all of them in a pool without records. It first undoes the
// cancellations of the jobs that are no dead letters yet.
func (r *replay) choose(ctx context.Context, all []*idLetters, complete bool) (chosen []*deadLetter) {
	var restored map[string]bool
	if complete {
		restored = r.restore(ctx, all)
	}
	for _, g := range all {
		switch meant := g.meant(); {
		case len(meant) == 0:
		case restored[g.id]:
			r.result.Others += len(meant)
		case meant[0].relation == jobrecord.Unrecorded:
			chosen = append(chosen, meant...)
		case areOneJob(meant):
			chosen = append(chosen, meant[len(meant)-1])
		case meant[0].relation == jobrecord.OtherJob && !r.opts.Force:
			r.result.Matched++
			r.refuse(r.explain(meant[0], errOtherJob))
		default:
			r.result.Matched++
			r.refuse(g.ambiguous(r.statuses))
		}
	}
	return chosen
}

// The reasons why a dead letter is not replayed.
var (
	errOtherJob  = errors.New("its id now means another job")
	errReplaced  = errors.New("a later job has replaced it, so it cannot run")
	errDuplicate = errors.New("the same job has succeeded or is pending, so it would not run again")
	errCancelled = errors.New("its id is cancelled")
	errUnchecked = errors.New("it is unknown which job its id means")
)

// replayCase has what decides whether a dead letter is replayed.
type replayCase struct {
	relation jobrecord.Relation
	state    string // why its copy would not run, or ""
	reason   string // why it is a dead letter

	overrides bool // its copy would take over the record of another job
	forced    bool // the user has chosen it, and wants it to run even so
	refers    bool // it refers to a record, so an edit does not make it look like another job
}

// obstacle returns why the dead letter must not be replayed, or nil.
func (c replayCase) obstacle() error {
	switch {
	case c.relation == jobrecord.Unrecorded:
		return nil
	case c.state == jobrecord.StateDuplicate:
		return errDuplicate
	case c.state == jobrecord.StateReplaced, c.state == jobrecord.StateReused && c.overrides:
		return errReplaced
	case c.state == jobrecord.StateReused:
		return errOtherJob
	case c.relation == jobrecord.OtherJob && !c.forced && (c.overrides || c.refers):
		return errOtherJob
	case c.state == jobrecord.StateCancelled:
		return errCancelled
	case c.relation == unchecked && !c.forced && c.reason == jobrecord.StateReused:
		return errUnchecked
	}
	return nil
}

// explain returns the error for a dead letter that the user has chosen, and that has an obstacle.
func (r *replay) explain(l *deadLetter, obstacle error) error {
	err := fmt.Errorf("dead letter %q: %w", l.letter.ID, obstacle)
	if status := r.client.search.status(l.letter.ID); status != "" {
		err = fmt.Errorf("%w (%s)", err, status)
	}
	switch {
	case errors.Is(obstacle, errOtherJob):
		return exit.Failed(exit.CodeError, err, "with --force, it runs and replaces that job's state and result; `magne-actors dlq drop` deletes it")
	case errors.Is(obstacle, errUnchecked):
		return exit.Failed(exit.CodeError, fmt.Errorf("%w: %w", err, r.statuses.silence()), "run the command again when an instance answers, or use --force to run it in any case")
	case errors.Is(obstacle, errCancelled):
		return exit.Failed(exit.CodeError, err, "run the command again, with --force if that does not help")
	}
	return exit.Failed(exit.CodeError, err, "`magne-actors dlq drop` deletes it; to run it again, send it with `replace` or a new id")
}
