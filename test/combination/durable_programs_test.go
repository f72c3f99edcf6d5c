package combination

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"

	rules "github.com/magne-actors/magne-actors/internal/durable"
)

// This file drives the durable tasks of testdata/programs.py. One job of each program is sent before each
// fault, and gets its signals in the time between the next ones.

// goWorker is the feature of a scenario whose worker is this test's binary. It has only the first program.
const goWorker = "Go worker"

// program is one job of a durable task.
type program struct {
	task string
	args []any
	// signals are sent in order. Each waits until the job or one of its child jobs has made the calls in after.
	signals []programSignal
	want    string // the result; a purchase has two correct outcomes
}

type programSignal struct {
	name, value string
	after       []string
}

func (o *orders) programs() []program {
	all := []program{{task: "purchase", args: []any{2}}, {task: "purchase", args: []any{3}}}
	if o.has(goWorker) {
		return all
	}
	all = append(all,
		program{"agent", []any{4}, []programSignal{{"approved", "ada", []string{"notify-1"}}, {"approved", "bob", []string{"notify-3"}}}, `["ada","bob"]`},
		program{"chat", []any{[]string{}}, []programSignal{{"message", "a", nil}, {"message", "b", nil}, {"message", "c", []string{"reply-0"}}, {"end", "", nil}}, `["a","b","c"]`},
		program{"subscription", []any{"basic", 1, 1}, []programSignal{{"change", "pro", []string{"bill-2"}}, {"cancel", "", []string{"bill-3"}}}, `"cancelled pro"`},
	)
	if o.has(node) || o.has(asyncPython) {
		asked := []string{"ask-x", "ask-y", "ask-z"}
		all = append(all, program{"approvers", []any{[]string{"x", "y", "z"}}, []programSignal{{"z", "3", asked}, {"x", "1", []string{"thank-z"}}, {"y", "2", nil}}, `["1","2","3"]`})
	}
	return all
}

// programJob is a program that has been sent. Its id has a slash, so that orders.unfinished leaves it out.
type programJob struct {
	program
	id string
}

func (o *orders) sendPrograms() {
	var messages []amqp091.Publishing
	for _, p := range o.programs() {
		j := &programJob{p, fmt.Sprintf("%s/%03d", p.task, len(o.programJobs))}
		o.programJobs = append(o.programJobs, j)
		messages = append(messages, amqp091.Publishing{MessageId: j.id, DeliveryMode: amqp091.Persistent, Body: marshal(object{"task": p.task, "args": p.args})})
	}
	o.client.send(messages)
}

// calls returns what a job and its child jobs have called.
func calls(journal []string, id string) (names []string) {
	for _, line := range journal {
		if f := strings.Fields(line); strings.HasPrefix(f[1], id) {
			names = append(names, f[2])
		}
	}
	return names
}

// signalPrograms sends the signals that are due, each twice with the same key. It returns how many are left.
func (o *orders) signalPrograms() (left int) {
	journal := o.stepJournal()
	for n, j := range o.programJobs {
		made := calls(journal, j.id)
		for len(j.signals) > 0 && !slices.ContainsFunc(j.signals[0].after, func(name string) bool { return !slices.Contains(made, name) }) {
			s := j.signals[0]
			ctx := rules.WithSignalOptions(o.t.Context(), rules.SignalOptions{Key: fmt.Sprint(len(j.signals))})
			for i := range 2 {
				o.ask(n+i, func(jobs control.Jobs) (jobstore.Record, error) {
					return jobs.Signal(ctx, j.id, s.name, marshal(s.value))
				})
			}
			j.signals = j.signals[1:]
		}
		left += len(j.signals)
	}
	return left
}

// finishPrograms checks the outcomes, and returns the ids of the jobs that have failed.
func (o *orders) finishPrograms() (failed []string) {
	for left := o.signalPrograms(); left > 0; left = o.signalPrograms() {
		testenv.Eventually(o.t, "another signal is due", func() bool { return o.signalPrograms() < left })
	}
	for n, j := range o.programJobs {
		var r jobstore.Record
		testenv.Eventually(o.t, j.id+" has ended", func() (bool, any) {
			r = o.ask(n, func(jobs control.Jobs) (jobstore.Record, error) { return jobs.Get(o.t.Context(), j.id) })
			return r.State.Final(), r
		})
		made := slices.Compact(calls(o.stepJournal(), j.id))
		got := fmt.Sprint(r.State, " ", string(r.Result))
		want := "done " + j.want
		switch {
		case j.task == "purchase" && r.State == jobstore.Failed && j.args[0] == 3:
			failed = append(failed, j.id)
			got = fmt.Sprint(r.Error.Kind, made)
			want = "OutOfStock[charge refund]"
		case j.task == "purchase": // a crash can keep one of three failures from counting
			got += fmt.Sprint(made)
			want += `"shipped"[charge ship]`
		}
		if got != want {
			o.t.Errorf("%s: got %s, want %s; its error is %v", j.id, got, want, r.Error)
		}
	}
	if len(failed) == 0 {
		o.t.Error("no purchase has been refunded")
	}
	return failed
}

// serveGoWorker runs in a copy of the test binary.
func serveGoWorker() error {
	mux := task.NewMux()
	mux.Handle("label", task.Func(func(context.Context, int) error { return nil }))
	mux.Handle("purchase", task.FuncResult(func(ctx context.Context, failures int) (string, error) {
		if _, err := task.Step(ctx, "charge", goCall("charge", 0)); err != nil {
			return "", err
		}
		if _, err := task.Step(ctx, "ship", goCall("ship", failures)); err != nil {
			_, refundErr := task.Step(ctx, "refund", goCall("refund", 0))
			return "", errors.Join(err, refundErr)
		}
		return "shipped", nil
	}))
	mux.SetPolicy("purchase", task.Policy{Durable: true, Retry: &task.RetryPolicy{MaxAttempts: 3}})
	return child.Serve(context.Background(), mux, child.Options{Concurrency: 64})
}

// goCall is the function call of testdata/durable.py.
func goCall(name string, failures int) func(context.Context) (any, error) {
	return func(ctx context.Context) (any, error) {
		dir := os.Getenv("SCENARIO_DIR")
		id := task.Current(ctx).ID
		for n := range failures {
			if os.Mkdir(filepath.Join(dir, fmt.Sprint(filepath.Base(id), "-", name, "-", n)), 0o700) == nil {
				return nil, task.WithKind(errors.New("no stock"), "OutOfStock")
			}
		}
		journal, err := os.OpenFile(filepath.Join(dir, "steps"), os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return nil, err
		}
		_, err = fmt.Fprintln(journal, "ran", id, name, 0)
		return nil, errors.Join(err, journal.Close())
	}
}
