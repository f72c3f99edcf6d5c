package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/dedup"
	"github.com/magne-actors/magne-actors/task/dedup/sqlstore"
)

// The test in this file runs the program with this test binary as its worker, and counts the rows that jobs write.

func TestMain(m *testing.M) {
	if os.Getenv("MAGNE_PROTO") == "" {
		os.Exit(instance.Main(m))
	} else if err := serve(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

const insertEffect = "INSERT INTO effects VALUES (?)"

func openEffects(path string) (*sql.DB, error) {
	return sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(WAL)&_txlock=immediate")
}

func serve() error {
	db, err := openEffects(os.Getenv("EFFECTS"))
	if err != nil {
		return err
	}
	defer db.Close()
	done := sqlstore.New(db, sqlstore.Options{})
	mux := task.NewMux()
	mux.Handle("once", task.Func(func(ctx context.Context, name string) error {
		ran, err := done.Once(ctx, dedup.KeyOf(task.Current(ctx)), func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, insertEffect, name)
			return err
		})
		if !ran {
			return err
		}
		return afterEffect(ctx, name)
	}))
	mux.Handle("middleware", dedup.New(done, dedup.Options{})(task.Func(func(ctx context.Context, name string) error {
		_, err := db.ExecContext(ctx, insertEffect, name)
		return err
	})))
	return child.Serve(context.Background(), mux, child.Options{})
}

// afterEffect ends the first run of a job in a way that leads to a second one.
func afterEffect(ctx context.Context, name string) error {
	switch name {
	case "retry":
		return errors.New("the reply was lost")
	case "delayed retry":
		return task.Retry(errors.New("later"), 2100*time.Millisecond) // long enough to wait on the broker
	case "crash":
		os.Exit(1)
	case "replay":
		return task.Discard(errors.New("the account is locked"))
	case "suspension":
		_, err := task.WaitFor[any](ctx, "continue", time.Hour)
		return err
	}
	return nil
}

// application is an instance, a sender, and the database in which its jobs have their effects.
type application struct {
	*instance.App
	url    string
	db     *sql.DB
	sender *publisher.Publisher
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startApplication(t *testing.T) *application {
	url := instance.StartBroker(t).URL
	path := filepath.Join(t.TempDir(), "effects.db")
	db, err := openEffects(path)
	check(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = db.Exec("CREATE TABLE effects (name TEXT);" + sqlstore.New(db, sqlstore.Options{}).Schema())
	check(t, err)
	worker, err := os.Executable()
	check(t, err)
	a := instance.Start(t, instance.Setup{
		URL: url,
		Top: "store: {url: 'sqlite:jobs.db'}\nschedules: {tick: {every: 1s, queue: plain, task: once, args: [schedule]}}",
		Pools: fmt.Sprintf("work: {store: true, retry: {initial: 10ms}, %[1]s}\nplain: {%[1]s}",
			fmt.Sprintf("mode: process, workers: 1, process: {command: [%q], env: {EFFECTS: %q}}", worker, path)),
	})
	sender, err := publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: url}})
	check(t, err)
	t.Cleanup(func() { _ = sender.Close(context.WithoutCancel(t.Context())) })
	return &application{a, url, db, sender}
}

func (a *application) effects(t *testing.T, name string) (n int) {
	t.Helper()
	check(t, a.db.QueryRow("SELECT COUNT(*) FROM effects WHERE name = ?", name).Scan(&n))
	return n
}

func (a *application) wantEffects(t *testing.T, name string, want int) {
	t.Helper()
	if got := a.effects(t, name); got != want {
		t.Errorf("%s: got %d effects, want %d", name, got, want)
	}
}

// reuseID runs four jobs with one id, each to its end.
func (a *application) reuseID(t *testing.T, job magne.Job[string], id string) {
	for i, reuse := range [][]magne.Option{nil, {magne.UnlessPending()}, {magne.UnlessPending()}, {magne.Replace()}} {
		_, err := job.Send(t.Context(), a.sender, id, append(reuse, magne.ID(id))...)
		check(t, err)
		switch id {
		case "replay":
			a.Look(4, "job", "wait", id)
			instance.Dial(t, a.url).Holds(instance.Dead("work"), 1)
			a.Look(0, "dlq", "replay", "work", "--id", id)
		case "suspension":
			testenv.Eventually(t, "the job is suspended", func() bool {
				r, err := magne.Status(t.Context(), a.sender, id)
				return err == nil && len(r.WaitsFor) > 0
			})
			a.Look(0, "job", "signal", id, "continue", "null")
		}
		a.Look(0, "job", "wait", id)
		a.wantEffects(t, id, i+1)
	}
}

func TestEachJobHasItsEffectOnce(t *testing.T) {
	a := startApplication(t)
	once := magne.Job[string]{Name: "once", Queue: "work"}
	a.reuseID(t, magne.Job[string]{Name: "middleware", Queue: "work"}, "middleware")
	for _, id := range []string{"retry", "delayed retry", "crash", "replay", "suspension"} {
		a.reuseID(t, once, id)
	}

	id, err := magne.Then(once.With("chain"), once.With("chain")).Send(t.Context(), a.sender)
	check(t, err)
	a.Look(0, "job", "wait", task.StepID(id, 2))
	a.wantEffects(t, "chain", 2)
	testenv.Eventually(t, "several runs of the schedule have had an effect", func() bool { return a.effects(t, "schedule") > 1 })

	queues := instance.Dial(t, a.url)
	for _, name := range []string{"once", "once", "middleware", "middleware"} {
		queues.Publish("work", amqp091.Publishing{Body: fmt.Appendf(nil, `{"task": "%s", "args": ["%[1]s without an id"]}`, name)})
	}
	queues.Holds(instance.Dead("work"), 2)
	a.wantEffects(t, "once without an id", 0)
	testenv.Eventually(t, "the middleware runs each job without an id", func() bool { return a.effects(t, "middleware without an id") == 2 })
}
