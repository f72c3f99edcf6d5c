package actors

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/task"
)

func TestTaskGetsOnlyItsOwnRevisionInAPoolWithoutRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		revisions := make(chan string, 1)
		mux := task.NewMux()
		mux.Handle("note", task.HandlerFunc(func(_ context.Context, m *task.Message) error {
			revisions <- m.Headers[jobrecord.HeaderRevision]
			return nil
		}))
		r := start(t, Pool{Mux: mux})
		for headers, want := range map[string]string{`{}`: "", `{"x-magne-revision":"7"}`: "7", `{"magne-revision":"7"}`: ""} {
			r.broker.Put("work", broker.Publication{Body: []byte(`{"task":"note","headers":` + headers + `}`)})
			if got := <-revisions; got != want {
				t.Errorf("headers %s: got the revision %q, want %q", headers, got, want)
			}
		}
	})
}
