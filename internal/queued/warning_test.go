package queued_test

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/queued"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// failedCall is a request to an instance whose database is down.
type failedCall struct{ id string }

func (c failedCall) Result(context.Context) (json.RawMessage, error) {
	return nil, &publisher.TaskError{ID: c.id, State: job.Failed, Kind: store.KindUnavailable, Message: "disk full"}
}

func TestTheWarningLeavesOutTheRequestID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := func(_ context.Context, p *broker.Publication) (failedCall, error) {
			return failedCall{p.MessageID}, nil
		}
		var got []string
		r := queued.NewReporter(begin, func(text string) { got = append(got, text) })
		r.Record(t.Context(), []*queued.Job{queued.Describe(codec.JSON{}, "work", &task.Message{ID: "a", Name: "scan"}, time.Time{}, queued.Reason{Asked: true})})
		want := []string{"the request to the job store has failed: store_unavailable: disk full; check `magne-actors status`"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("warnings (-want +got):\n%s", diff)
		}
	})
}
