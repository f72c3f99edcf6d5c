package dedup_test

import (
	"context"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/dedup"
)

type returned struct{ err error }

func (r *returned) Return(_ []byte, err error) { r.err = err }

// A task that is skipped sends and returns nothing, which must not go unnoticed.
func TestASkippedTaskReportsItsMissingResultAndChildJobs(t *testing.T) {
	var r returned
	var sending error
	h := dedup.New(new(dedup.Memory), dedup.Options{})(task.HandlerFunc(func(ctx context.Context, _ *task.Message) error {
		_, sending = task.Send(ctx, task.Job{Name: "next"})
		return nil
	}))
	for run := range 2 {
		err := h.Handle(context.WithValue(t.Context(), taskcontext.ResultKey{}, &r), &task.Message{ID: "1"})
		if err != nil || (r.err != nil) != (run == 1) {
			t.Errorf("run %d: got %v, and %v in place of a result, which only the second is to have", run+1, err, r.err)
		}
	}
	if sending == nil || !strings.Contains(sending.Error(), "with a publisher") {
		t.Errorf("task.Send: got %v, want to be told of a publisher", sending)
	}
}
