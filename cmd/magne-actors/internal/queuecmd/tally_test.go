package queuecmd

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// The error names the missing permission. For a delayed job, that is the one for the delay queues.
func TestForbiddenHint(t *testing.T) {
	for name, c := range map[string]struct {
		due  *time.Time
		want string
	}{"now": {nil, "--exchange"}, "later": {new(time.Now()), "^magne\\.v1\\.delay\\."}} {
		err := (&published{Due: c.due}).failure(nil, broker.ErrForbidden)
		if told, ok := errors.AsType[*exit.StatusError](err); !ok || !strings.Contains(told.Hint, c.want) {
			t.Errorf("%s: got %v, want a hint with %q", name, err, c.want)
		}
	}
}

func TestTheAdviceAfterALostConnectionIncludesUnconfirmedJobs(t *testing.T) {
	counts := &tally{shown: time.Now()}
	for number, err := range map[int]error{1: nil, 2: nil, 3: broker.ErrUnknown, 4: nil, 5: broker.ErrUnknown, 6: sendqueue.ErrClosed} {
		counts.record(number, sendqueue.Result{Err: err})
	}
	if told, _ := errors.AsType[*exit.StatusError](counts.counts.failure(errIncomplete, counts.err)); !strings.Contains(told.Hint, "from number 3 on") {
		t.Errorf("got %q, want the number of the first job that is not confirmed", told.Hint)
	}
}

// Nothing is gained by trying again what the broker takes in no case.
func TestTooLargeHint(t *testing.T) {
	counts := &tally{shown: time.Now()}
	counts.record(1, sendqueue.Result{Err: broker.ErrTooLarge})
	err := counts.counts.failure(nil, counts.err)
	if told, ok := errors.AsType[*exit.StatusError](err); counts.failed() || !ok || told.Status != exit.CodeError || !strings.Contains(told.Hint, "max_message_size") {
		t.Errorf("got %v, want a hint about max_message_size, and the others to go on", err)
	}
}

// What the spool does not take is not for the broker to answer for.
func TestSpoolHint(t *testing.T) {
	for _, first := range []error{
		fmt.Errorf("%w: %w: %w", broker.ErrRefused, sendqueue.ErrSpool, spool.ErrFull),
		fmt.Errorf("%w: %w", sendqueue.ErrSpool, syscall.EROFS),
	} {
		err := (&published{Refused: 1}).failure(nil, first)
		if told, ok := errors.AsType[*exit.StatusError](err); !ok || told.Status != exit.CodeTemporary || !strings.Contains(told.Hint, "the spool's directory") {
			t.Errorf("%v: got %v, want a hint about the spool", first, err)
		} else if strings.Contains(told.Hint, "max_bytes") != errors.Is(first, spool.ErrFull) {
			t.Errorf("%v: got %q, want max_bytes named only for a full spool", first, told.Hint)
		}
	}
}
