package multiproc_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/program/multiproc"
	"github.com/magne-actors/magne-actors/supervisor"
)

// roleVariable makes the test binary a replica instead.
const roleVariable = "COPIES_TEST_ROLE"

func TestMain(m *testing.M) {
	if role := os.Getenv(roleVariable); role != "" {
		os.Exit(play(role))
	}
	os.Exit(m.Run())
}

// play is a replica. Its role says how it misbehaves: "exit 2", "stubborn", "once 2"
// (it exits with 2 from the second time on), or "good" for not at all.
func play(role string) int {
	number := multiproc.Number()
	mark := filepath.Join(os.Getenv("COPIES_TEST_DIR"), strconv.Itoa(number))
	_, notFirst := os.Stat(mark)
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return 1
	}
	var word string
	var code int
	_, _ = fmt.Sscan(role, &word, &code)
	if word == "exit" || word == "once" && notFirst == nil {
		fmt.Fprintln(os.Stderr, "magne-actors: it cannot work")
		fmt.Fprintln(os.Stderr, "  do something")
		return code
	}
	log := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	log.Info("hello", "pool", "p", "n", 7)
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	served := make(chan error, 1)
	events := new(control.Events)
	events.Add(supervisor.Event{Type: supervisor.EventStarted, ID: "p/1", Time: time.Now()})
	go func() { served <- control.Serve(ctx, os.Getenv("MAGNE_CONTROL_SOCKET"), sourceOf(number, events), nil) }()
	for {
		select {
		case err := <-served:
			fmt.Println("control:", err)
			return 1
		case sig := <-signals:
			switch {
			case word == "stubborn" && sig == syscall.SIGTERM:
			case sig == syscall.SIGTERM:
				return 0
			default:
				return 1
			}
		}
	}
}

// sourceOf is what a replica shows: a pool whose size is what it was scaled to.
func sourceOf(number int, events *control.Events) control.Source {
	var size atomic.Int64
	size.Store(1)
	state := atomic.Pointer[string]{}
	state.Store(new("consuming"))
	tree := func() *supervisor.Node {
		return &supervisor.Node{ID: "root", Kind: "root", State: "up", PID: new(os.Getpid()), Children: []*supervisor.Node{
			{ID: "broker", Kind: "broker", State: "connected"},
			{ID: "router:p", Kind: "router", State: *state.Load(), InFlight: new(int64(number)), High: new(size.Load())},
			{ID: "p/1", Kind: "worker", State: "up"},
		}}
	}
	do := func(_ context.Context, o control.Command) (r control.Result, err error) {
		switch {
		case o.Verb == "reload":
			r.Changes = []control.Change{{Pool: "p", Action: "scale", Text: "1 -> 2"}}
		case o.Verb == "cancel" && (o.On == "p#1" || o.On == "odd@2" && number == 1):
			r.Cancelled = 1
		case o.Verb == "scale" && o.Workers == 13 && number == 2:
			err = errors.New("unlucky")
		case o.On != "p":
			err = supervisor.ErrNotFound
		case o.Verb == "scale":
			size.Store(int64(o.Workers))
		case o.Verb == "pause":
			state.Store(new("suspended"))
		}
		return r, err
	}
	return control.Source{
		Version: "test", Tree: tree, Events: events,
		Tasks: func() ([]control.Task, error) {
			return []control.Task{{ID: "p#1", Pool: "p", Worker: "p/1", Since: time.Unix(int64(100-number), 0)}}, nil
		},
		Operator: control.OperatorFunc(do),
		Report: func(context.Context) (any, error) {
			r := health.Report{Ready: number != 2, Pools: []health.Pool{{Pool: "p"}}}
			if number == 2 {
				r.Reasons = []string{"it is the second"}
			}
			return r, r.Err()
		},
	}
}
