package actors

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

type nilError struct{ msg string }

func (e *nilError) Error() string { return e.msg }

// A handler returns a typed nil, whose Error method panics.
func TestErrorThatPanicsIsHarmless(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Slots: 3, Mux: handlers(map[string]task.HandlerFunc{
			"bad": func(context.Context, *task.Message) error { var e *nilError; return e },
			"nap": sleeper(time.Hour),
		})})
		r.put(1, "bad")
		r.put(1, "nap")
		wait(time.Minute)
		select {
		case err := <-r.result:
			t.Errorf("Run = %v", err)
			r.result <- err
		default:
		}
		r.finish()
	})
}

func TestRetryAfterWithoutMax(t *testing.T) {
	v := judge(&Retry{MaxAttempts: 5, MaxSnoozes: 1, Backoff: supervisor.Backoff{Initial: 5 * time.Second}}, history{attempt: 1}, task.Retry(errors.New("busy"), time.Minute), nil, 0.5)
	if v.after != time.Minute {
		t.Errorf("after = %v, want 1m", v.after)
	}
}

func TestRetryOverrulesUnknown(t *testing.T) {
	v := judge(&Retry{MaxAttempts: 5, MaxSnoozes: 1, Backoff: supervisor.Backoff{Initial: 5 * time.Second}}, history{attempt: 1}, task.Retry(task.ErrUnknown, time.Minute), nil, 0.5)
	if v.action != retryIt {
		t.Errorf("action = %v reason %v, want retry", v.action, v.reason)
	}
}

func TestACancelledJobIsCancelledEvenIfItsTaskDiscardsIt(t *testing.T) {
	v := judge(&Retry{MaxAttempts: 5}, history{attempt: 1}, task.Discard(errors.New("stopped")), ErrCancelled, 0.5)
	if v.reason != reasonCancelled {
		t.Errorf("got the reason %q, want %q", v.reason, reasonCancelled)
	}
}
