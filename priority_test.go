package magne_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

func TestPriorities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, job, begun := t.Context(), magne.Job[uint8]{Name: "mail", Priorities: 3}, make(chan uint8)
		do := job.Do(func(_ context.Context, n uint8) error { begun <- n; return nil })
		m, err := magne.Start(ctx, magne.Options{InMemory: true, Concurrency: 1}, do)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Stop(ctx)
		for _, n := range []uint8{0, 1, 3, 0, 2} {
			if _, err := job.Send(ctx, m, n, magne.Priority(n)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		for _, want := range []uint8{0, 3, 2, 1, 0} {
			if got := <-begun; got != want {
				t.Errorf("got priority %d, want %d", got, want)
			}
		}
		if _, err := job.Send(ctx, m, 0, magne.Priority(4)); err == nil || !strings.Contains(err.Error(), `priority 4: the queue "mail" has 0 to 3`) {
			t.Errorf("got %v, want the priorities of the queue", err)
		}
		if err := m.Send(ctx, "mail", &task.Message{Name: "mail", Priority: 4}); !errors.Is(err, broker.ErrInvalid) {
			t.Errorf("the publisher: got %v, want ErrInvalid", err)
		}
		if _, err := magne.Start(ctx, magne.Options{InMemory: true}, do, magne.Job[int]{Name: "other", Queue: "mail"}); err == nil || !strings.Contains(err.Error(), "Priorities differ") {
			t.Errorf("got %v, want that the jobs of a queue agree", err)
		}
	})
}
