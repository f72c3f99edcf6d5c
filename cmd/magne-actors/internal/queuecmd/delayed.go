package queuecmd

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// NewDelayedCmd returns the command `delayed`.
func NewDelayedCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delayed",
		Short: "List, cancel and reschedule delayed jobs and waiting retries",
		Long: "delayed works on the messages in the broker's delay queues, on RabbitMQ and on the embedded broker.\n" +
			"There are three kinds:\n\n" +
			"  later      sent with a delay, for example by `publish --in` or `--at`\n" +
			"  retry      has run and waits for its next attempt, or that of a step\n" +
			"  deferred   deferred by a limit or by fair queuing\n\n" +
			"With job records, deferred jobs wait in the job store, and these commands reach them through a running instance.\n" +
			"They also reach the jobs of Celery and Dramatiq that wait in an instance because they are due within 5 minutes.\n\n" +
			"These commands read a message by taking it from its queue and returning it, so a command that is killed\n" +
			"loses nothing. A message that becomes due meanwhile is delivered when the command ends. Reading very many\n" +
			"messages can therefore make some late. --limit bounds how many are read.\n\n" +
			"An id means the job that `job status` shows, and for a chain its current step. Without job records, it\n" +
			"means every message that has it.\n\n" +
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

// delayFilter holds the flags that select delayed messages.
type delayFilter struct {
	messages.DelayedFilter
	kind term.Choice
	all  bool
}

// filter returns the filter that the parsed flags describe.
func (f *delayFilter) filter() *messages.DelayedFilter {
	f.Kind = messages.DelayKind(f.kind.Word)
	return &f.DelayedFilter
}

func addDelayFilter(cmd *cobra.Command) *delayFilter {
	f := &delayFilter{kind: term.Choice{Words: []string{string(messages.KindLater), string(messages.KindRetry), string(messages.KindDeferred)}}}
	fs := cmd.Flags()
	fs.StringArrayVar(&f.IDs, "id", nil, "only the message with this `ID` (repeatable)")
	fs.StringSliceVar(&f.Queues, "queue", nil, "only messages for this `QUEUE` (repeatable)")
	fs.StringSliceVar(&f.Tasks, "task", nil, "only messages of this `TASK` (repeatable)")
	fs.Var(&f.kind, "kind", "only messages of this `KIND`: later, retry or deferred")
	return f
}

// check requires either --all or a filter, but not both, so that no command changes all messages by
// accident.
func (f *delayFilter) check() error {
	switch {
	case f.filter().Empty() && !f.all:
		return exit.UsageError(errors.New("no messages selected"), "pass message ids, filter with --queue, --task or --kind, or use --all")
	case !f.filter().Empty() && f.all:
		return exit.UsageError(errors.New("--all cannot be combined with ids or a filter"), "leave out either --all or the ids and filter flags")
	}
	return nil
}
