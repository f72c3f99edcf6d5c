package magne_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

func TestRetryForADay(t *testing.T) {
	testenv.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		job := magne.Job[int]{Name: "mail", Retry: magne.RetryForADay()}
		job.Retry.Jitter = new(0.0)
		last := make(chan int)
		m := magnetest.Start(t, job.Do(func(ctx context.Context, _ int) error {
			if task.Current(ctx).LastAttempt {
				last <- task.Current(ctx).Attempt
			}
			return errors.New("the mail server is down")
		}))
		began := time.Now()
		if _, err := job.Send(t.Context(), m, 1); err != nil {
			t.Fatal(err)
		}
		if attempts := <-last; attempts != 20 || (time.Since(began)-24*time.Hour).Abs() > 2*time.Hour {
			t.Errorf("got %d attempts in %v, want 20 in about a day", attempts, time.Since(began))
		}
	})
}

func TestStartNeedsNoOptionForABrokerThatConfigureHasChosen(t *testing.T) {
	url, _ := serve(t)
	o := magne.Options{Logger: quiet(t), Configure: func(o *actors.Options) { o.Dialer = amqp.Dialer{URL: url} }}
	m, err := magne.Start(t.Context(), o, resize.Do(ignore))
	if err == nil {
		err = m.Stop(t.Context())
	}
	if err != nil {
		t.Error(err)
	}
}

func TestErrorsWithoutAStoreSayHowToGetOne(t *testing.T) {
	o := magne.Options{InMemory: true, Logger: quiet(t)}
	_, unique := magne.Start(t.Context(), o, magne.Job[int]{Name: "a", Unique: "task"}.Do(ignore))
	_, durable := magne.Start(t.Context(), o, magne.Job[int]{Name: "a", Durable: true}.Do(ignore))
	_, wait := magne.Wait[int](t.Context(), magnetest.Start(t, resize.Do(ignore)), "id")
	for _, err := range []error{unique, durable, wait} {
		if !strings.Contains(fmt.Sprint(err), "magnetest.StartWith") {
			t.Errorf("got %v, want advice", err)
		}
	}
}

func TestARecoveredPanicIsCountedAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := magne.Func[int, int]{Name: "a", Retry: &task.RetryPolicy{MaxAttempts: 1}}
		m := magnetest.Start(t, job.Do(func(context.Context, int) (int, error) { panic("a bug") }))
		_, err := job.Call(t.Context(), m, 1)
		synctest.Wait() // the reply can arrive before the worker has counted the panic
		if got := m.System().Stats()[0].Outcomes; got.Panics != 1 || got.Crashes != 1 {
			t.Errorf("got %+v after %v, want one panic", got, err)
		}
	})
}
