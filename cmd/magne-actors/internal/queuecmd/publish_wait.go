package queuecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/task"
)

// waitFlag is --wait, or --wait=TIME.
type waitFlag struct {
	on    bool
	limit time.Duration // 0 means no limit
}

func (w *waitFlag) add(cmd *cobra.Command) {
	flag := cmd.Flags().VarPF(w, "wait", "", "wait for the job and print its result; --wait=10s: at most that long")
	flag.NoOptDefVal = forEver
	for _, other := range []string{"number", "from", "spool", "flush"} {
		term.Exclusive(cmd, "wait", other)
	}
}

const waitHelp = "With --wait it waits until the job has ended, and prints its result as JSON. The exit status is 4 when\n" +
	"the job has failed permanently, was cancelled or has expired, and 5 when no reply came in time: it may still run."

// forEver is the value of --wait when no time is given.
const forEver = "for ever"

func (w *waitFlag) Type() string { return "time" }

func (w *waitFlag) String() string {
	switch {
	case !w.on:
		return ""
	case w.limit == 0:
		return forEver
	}
	return w.limit.String()
}

func (w *waitFlag) Set(text string) (err error) {
	w.on = true
	if text != forEver {
		if w.limit, err = time.ParseDuration(text); err == nil && w.limit <= 0 {
			err = errors.New("want a time above 0, such as 10s")
		}
	}
	return err
}

// check detects `--wait 10s` without an equals sign, where the time would be taken as the task name.
func (w *waitFlag) check(name string) error {
	if _, err := time.ParseDuration(name); w.on && err == nil {
		return exit.UsageError(fmt.Errorf("%q is a duration, not a task name", name), "a time for --wait follows an equals sign: --wait=%s", name)
	}
	return nil
}

// waitResult is the JSON output of publish --wait.
type waitResult struct {
	ID      string          `json:"id"`
	State   string          `json:"state"` // done, failed, cancelled or expired; waiting if no reply came
	Result  json.RawMessage `json:"result"`
	Kind    string          `json:"kind,omitempty"` // the kind of the error
	Error   string          `json:"error,omitempty"`
	Reason  string          `json:"reason,omitempty"` // the reason why it was dead-lettered
	Seconds float64         `json:"seconds"`
}

// call publishes a single job and waits for its result.
func (t *target) call(ctx context.Context, e *term.Env, f *publishFlags, messages iter.Seq2[*task.Raw, error]) error {
	if t.codec.Name() == "celery" {
		return exit.UsageError(errors.New("--wait is not supported with codec celery"), "Celery workers do not send replies in this format: query Celery's result backend")
	}
	session, err := t.open(ctx, e, f)
	if err != nil {
		return err
	}
	if err := t.prepare(ctx, session); err != nil {
		_ = session.Close(ctx) // nothing was published
		return err
	}
	p, err := publisher.New(publisher.Options{Dialer: &reusingDialer{Dialer: t.dialer, session: session}}) //nolint:contextcheck // Close ends it
	if err != nil {
		return err
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = p.Close(closing) // the message is already confirmed
	}()
	for raw, err := range messages {
		if err != nil {
			return err
		}
		return t.await(ctx, e, f.wait.limit, p, t.publication(raw))
	}
	return nil
}

// reusingDialer is a Dialer whose first Dial returns a session that is already open.
type reusingDialer struct {
	broker.Dialer
	session broker.Session // nil after the first Dial
}

// Dial needs no lock, because the Publisher calls it from one goroutine.
func (o *reusingDialer) Dial(ctx context.Context) (broker.Session, error) {
	if s := o.session; s != nil {
		o.session = nil
		return s, nil
	}
	return o.Dialer.Dial(ctx)
}

func (t *target) await(ctx context.Context, e *term.Env, limit time.Duration, p *publisher.Publisher, m *broker.Publication) error {
	begin := time.Now()
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	publishing, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	call, err := p.Begin(publishing, m)
	if err != nil {
		return t.publishError(e, err)
	}
	stop := explainLongWait(e.Stderr, m.MessageID)
	result, err := call.Result(ctx)
	stop()
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no reply to job %s in %v", m.MessageID, limit)
	}
	out := waitResult{ID: m.MessageID, State: "done", Result: result, Seconds: time.Since(begin).Seconds()}
	failed, ended := errors.AsType[*publisher.TaskError](err)
	switch {
	case ended:
		out.State = failed.State
		out.Kind = failed.Kind
		out.Error = failed.Message
		out.Reason = failed.Reason
	case err != nil:
		out.State = "waiting"
		out.Error = err.Error()
	}
	text := ""
	if len(result) > 0 {
		var line bytes.Buffer
		_ = json.Compact(&line, result) // the result is known to be valid JSON
		text = string(display.Escaped(line.Bytes())) + "\n"
	}
	return errors.Join(e.Print(out, text), t.resultError(err, failed))
}

// longWait is how long --wait prints nothing.
const longWait = 10 * time.Second

// explainLongWait prints a hint after longWait, because a job that fails replies only after its last attempt.
// Nothing is printed once stop has returned.
func explainLongWait(w io.Writer, id string) (stop func()) {
	printed := make(chan struct{})
	timer := time.AfterFunc(longWait, func() {
		defer close(printed)
		fmt.Fprintf(w, "still waiting for job %s: it may be queued, running, or waiting for a retry after an error\n"+
			"  `magne-actors job status ID` shows its state and last error; without job records, see `magne-actors logs POOL`\n", display.Harmless(id))
	})
	return func() {
		if !timer.Stop() {
			<-printed
		}
	}
}

// publishError returns the error for a job that was not published. It is the same as without --wait.
func (t *target) publishError(e *term.Env, err error) error {
	tally := newTally(e.Stderr, 1)
	tally.record(1, sendqueue.Result{Err: err})
	counts, first, unsent := tally.end()
	if errors.Is(unsent, context.DeadlineExceeded) {
		unsent = fmt.Errorf("%w: %w", errStalled, unsent)
	}
	return adviseOnRepeating(counts.failure(unsent, first), counts.Unroutable+counts.Refused == 0)
}

// resultError returns the error, with its exit status, for a published job that has no result.
func (t *target) resultError(err error, failed *publisher.TaskError) error {
	switch {
	case err == nil:
		return nil
	case failed == nil && errors.Is(err, context.Canceled):
		return exit.Failed(exit.CodeError, errors.New("interrupted"), "the job was published: it will still run")
	case failed == nil:
		return exit.Failed(exit.CodeNoAnswer, err, "the job is still queued or running, so do not send it again: see `magne-actors tasks` and `magne-actors why POOL`")
	}
	oneLine := *failed
	oneLine.Kind = display.Harmless(failed.Kind)
	oneLine.Message = display.Harmless(failed.Message)
	switch failed.State {
	case "done":
		return exit.Failed(exit.CodeError, &oneLine, "the task has succeeded, so do not send the job again")
	case "expired":
		return exit.Failed(exit.CodeTaskFailed, &oneLine, "no worker was free in time")
	}
	return exit.Failed(exit.CodeTaskFailed, &oneLine, "its message is a dead letter of the queue %s: `magne-actors dlq show` shows the details", t.queue.Name)
}
