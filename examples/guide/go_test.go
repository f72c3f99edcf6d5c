package guide_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/control"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

func Example_middlewareAndBatch() {
	ctx := context.Background()
	ended := make(chan string, 2)
	observe := func(name string, _ time.Duration) { ended <- name }
	timed := func(next task.Handler) task.Handler {
		return task.HandlerFunc(func(ctx context.Context, job *task.Message) error {
			defer func(began time.Time) { observe(job.Name, time.Since(began)) }(time.Now())
			return next.Handle(ctx, job)
		})
	}
	options := magne.Options{Configure: func(o *actors.Options) {
		for _, pool := range o.Pools {
			pool.Mux.Use(timed)
		}
	}}
	mail := magne.Job[string]{Name: "mail"}
	m, stop := start(options, mail.Do(func(context.Context, string) error { return nil }))
	defer stop()

	ids, err := mail.SendMany(ctx, m, []string{"cy@example.com", "di@example.com"})
	check(err)
	fmt.Println(len(ids), <-ended, <-ended)
	// Output: 2 mail mail
}

func TestOwnDatabaseAndControlSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("XDG_RUNTIME_DIR", "")
	ctx := t.Context()
	report := magne.Func[string, string]{Name: "report"}
	write := func(_ context.Context, name string) (string, error) { return name + ".csv", nil }
	served := make(chan error, 1)

	jobsDB, err := sql.Open("sqlite", "jobs.db") // a handle that only the store uses
	check(err)
	records, err := store.Open(ctx, jobsDB, store.Options{})
	check(err)
	m, err := magne.Start(ctx, magne.Options{Dir: "magne-data", Store: records}, report.Do(write))
	check(err)
	go func() { served <- control.Serve(ctx, "", m.System(), control.Options{Broker: m.Broker()}) }()

	t.Cleanup(func() { check(errors.Join(<-served, m.Stop(context.WithoutCancel(ctx)), jobsDB.Close())) })
	id, err := report.Send(ctx, m, "sales")
	check(err)
	if file, err := report.Wait(ctx, m, id); file != "sales.csv" {
		t.Errorf(`got %q, %v, want "sales.csv"`, file, err)
	}
}
