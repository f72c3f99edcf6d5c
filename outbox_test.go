package magne_test

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/propagation"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/task"
)

func TestOutbox(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "shop.db"), database.Options{})
	must(db, err)
	defer db.Close()
	if _, err := report.Send(ctx, magne.InTx(db), 0); err == nil || !strings.Contains(err.Error(), "outbox schema") {
		t.Errorf("without the table: got %v, want advice on creating it", err)
	}
	must(db.ExecContext(ctx, magne.OutboxSchemaSQLite))

	const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	tx, err := db.BeginTx(ctx, nil)
	must(tx, err)
	must(report.Send(ctx, magne.InTx(tx), 1, magne.ID("rolled back")))
	must(nil, tx.Rollback())
	tx, err = db.BeginTx(ctx, nil)
	must(tx, err)
	due := time.Now().Add(500 * time.Millisecond)
	first := split.With("a b c", magne.ID("chain"), magne.At(due))
	request := propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": trace})
	must(magne.Then(first, report.With(2)).Send(request, magne.InTx(tx)))
	// This row was inserted an hour ago, so its delay is over.
	must(tx.ExecContext(ctx, `INSERT INTO magne_outbox (job, created) VALUES ('{"queue":"report","task":"report","id":"late","args":[3],"delay":3600}', $1)`,
		time.Now().Add(-time.Hour).UnixMilli()))
	must(nil, tx.Commit())

	ran := make(chan *task.Message, 3)
	m, err := magne.Start(ctx, magne.Options{InMemory: true, Outbox: db, Logger: quiet(t)},
		split.Do(func(context.Context, string) ([]string, error) {
			if time.Now().Before(due) {
				t.Error("the delayed job started early")
			}
			return nil, nil
		}),
		report.Do(func(ctx context.Context, _ float64) error { ran <- task.Current(ctx); return nil }))
	must(m, err)
	defer m.Stop(ctx)
	for want := map[string]string{"chain.2": trace, "late": ""}; len(want) > 0; {
		select {
		case got := <-ran:
			if header, ok := want[got.ID]; !ok || got.Headers["traceparent"] != header {
				t.Fatalf("got the job %q with the headers %v, want one of %v", got.ID, got.Headers, want)
			}
			delete(want, got.ID)
		case <-ctx.Done():
			t.Fatalf("these jobs did not run: %v", want)
		}
	}
}
