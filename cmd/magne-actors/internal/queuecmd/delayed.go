package queuecmd

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

func NewDelayedCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delayed",
		Short: "List, cancel and reschedule delayed tasks and waiting retries",
		Long: "delayed works on the messages in the broker's delay queues, on RabbitMQ and on the embedded broker.\n" +
			"There are three kinds:\n\n" +
			"  later      sent with a delay, for example by `publish --in` or `--at`\n" +
			"  retry      has run and waits for its next attempt\n" +
			"  deferred   deferred by fair queuing, because its key has a backlog\n\n" +
			"These commands read a message by taking it from its queue and returning it, so a command that is killed\n" +
			"loses nothing. A message that becomes due meanwhile is delivered when the command ends. Reading very many\n" +
			"messages can therefore make some late. --limit bounds how many are read, and a command that was given\n" +
			"ids stops when it has found them all.\n\n" +
			"Exit status: 0 ok, 1 no such message, refused or interrupted, 2 usage,\n" +
			"3 the broker cannot be reached, 75 temporary, try again.",
		Example: "  magne-actors delayed list\n" +
			"  magne-actors delayed cancel 7c9e6679-7425-40de-944b-e07fc1f90ae7\n" +
			"  magne-actors delayed reschedule --task resize --in 1h",
		Args: term.NoSuchCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	cmd.AddCommand(newDelayedListCmd(e), newDelayedShowCmd(e), newDelayedCancelCmd(e), newDelayedRescheduleCmd(e))
	return cmd
}

// waiting is a message that waits for its time, as -o json shows it.
type waiting struct {
	ID       string     `json:"id"` // the message id, or one made from the content
	Task     string     `json:"task,omitempty"`
	Queue    string     `json:"queue"` // that it is for
	Kind     DelayKind  `json:"kind"`
	Due      *time.Time `json:"due"`                // null if the message does not say
	Attempt  int        `json:"attempt"`            // the attempt that it waits for, counted from 1
	Attempts int        `json:"attempts,omitempty"` // the header x-attempt
	Error    string     `json:"error,omitempty"`    // of its last failed attempt
	Bytes    int        `json:"body_bytes"`
	In       string     `json:"waits_in"`         // the queue for a delay that has it now
	Passed   *time.Time `json:"passed,omitempty"` // when it left the queue for a delay before that one
}

// readWaiting reads a message of the ladder. ok is false for one that is none: anybody
// can publish to a queue.
func readWaiting(d *broker.Delivery, l *dlq.Letter) (w waiting, ok bool) {
	_, queue, ok := ladder.Parse(d.RoutingKey)
	w = waiting{ID: l.ID, Task: l.Task, Queue: queue, Attempts: l.Attempts, Error: l.Error, Bytes: len(d.Body), In: d.Queue}
	w.Kind, w.Attempt = delayKind(d, l)
	if text, is := d.Headers[ladder.HeaderETA].(string); is {
		if due, err := time.Parse(time.RFC3339, text); err == nil {
			w.Due = new(due.UTC())
		}
	}
	if len(l.Deaths) > 0 {
		w.Passed = l.Deaths[0].Time
	}
	return w, ok
}

// delayFilter says which of them are meant: those that fit all of what is set.
type delayFilter struct {
	ids, queues, tasks []string
	kind               term.Choice
	all                bool
}

func addDelayFilter(cmd *cobra.Command) *delayFilter {
	f := &delayFilter{kind: term.Choice{Words: []string{string(KindLater), string(KindRetry), string(KindDeferred)}}}
	fs := cmd.Flags()
	fs.StringArrayVar(&f.ids, "id", nil, "only the message with this `ID`; may be given again")
	fs.StringSliceVar(&f.queues, "queue", nil, "only for this `QUEUE`; may be given again")
	fs.StringSliceVar(&f.tasks, "task", nil, "only of this `TASK`; may be given again")
	fs.Var(&f.kind, "kind", "only of this `KIND`: later, retry or deferred")
	return f
}

func (f *delayFilter) match(w *waiting) bool {
	fits := func(list []string, value string) bool { return len(list) == 0 || slices.Contains(list, value) }
	return fits(f.ids, w.ID) && fits(f.queues, w.Queue) && fits(f.tasks, w.Task) && (f.kind.Word == "" || f.kind.Word == string(w.Kind))
}

func (f *delayFilter) empty() bool {
	return len(f.ids)+len(f.queues)+len(f.tasks)+len(f.kind.Word) == 0
}

// check refuses a filter by which something would be changed that nobody has named.
func (f *delayFilter) check() error {
	switch {
	case f.empty() && !f.all:
		return exit.UsageError(errors.New("which messages?"), "name some by their ids, with --queue, --task or --kind, or all of them with --all")
	case !f.empty() && f.all:
		return exit.UsageError(errors.New("all messages, and only some of them?"), "--all goes with nothing else")
	}
	return nil
}

// explainDelay gives an error of these commands its exit status and a hint.
func explainDelay(err error) error {
	if errors.Is(err, amqp.ErrNoQueue) {
		return exit.Failed(exit.CodeError, err, "the queues for delays are only there in part: `magne-actors publish --in 1s` declares them")
	}
	return explainMove(err)
}
