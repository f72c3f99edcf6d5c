package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// NewJobCmd returns the command `job`.
func NewJobCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "job",
		Short: "Show, wait for, cancel, signal and list jobs in the job store",
		Long: "The job commands ask a running instance for the records in its job store. Only pools with store: true\n" +
			"keep records; see docs/store.md. `publish` prints the id of the job that it sends.",
		Example: "  magne-actors job status export-17\n  magne-actors job wait export-17\n  magne-actors job list --state failed",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	cmd.AddCommand(newJobStatusCmd(e), newJobWaitCmd(e), newJobCancelCmd(e), newJobSignalCmd(e), newJobListCmd(e), newJobSchemaCmd(e))
	return cmd
}

// onJob makes cmd a command whose only argument is the id of a job.
func onJob(e *term.Env, cmd *cobra.Command, do func(ctx context.Context, l *runner, id string) error) *cobra.Command {
	cmd.Args = term.Exactly("the id of a job")
	l := newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		if err := jobstore.CheckID(args[0]); err != nil {
			return exit.UsageError(err, "`magne-actors job list` shows the ids of recent jobs")
		}
		return do(ctx, l, args[0])
	})
	cmd.ValidArgsFunction = l.completeJobID
	return cmd
}

func newJobStatusCmd(e *term.Env) *cobra.Command {
	return onJob(e, &cobra.Command{
		Use:   "status ID",
		Short: "Show the state, progress, steps, result and error of a job",
		Long: "status prints the record of a job. A job has no record until a worker starts it, so the state of a queued\n" +
			"or delayed job is unknown.\n\n" +
			"Exit status: 0 the job has a record, in any state; 1 the instance has no job store; 2 the id is invalid or\n" +
			"has no record; 3 the instance or its database does not answer.",
		Example: "  magne-actors job status export-17\n  magne-actors job status export-17 -o json",
	}, func(ctx context.Context, l *runner, id string) error {
		r, err := l.client.Jobs().Get(ctx, id)
		switch {
		case err != nil:
			return jobError(err)
		case r.State != jobstore.Unknown:
			return l.Print(r, recordText(&r))
		}
		return errors.Join(l.Print(r, ""), l.noRecord(ctx, id))
	})
}

// noRecord returns the error for an id that the store does not know.
func (l *runner) noRecord(ctx context.Context, id string) error {
	if err := l.runsWithoutRecord(ctx, id); err != nil {
		return err
	}
	return exit.UsageError(fmt.Errorf("job %s has no record", display.Printable(id)),
		"it is still queued or delayed, was never sent, ran in a pool without store: true, or its record has expired;\n"+
			"  the search in `magne-actors ui` also looks through delayed jobs and dead letters")
}

// runsWithoutRecord returns an error if the job is running although it has no record. The store can
// then neither report its end nor cancel it. If a replica does not answer, it warns that the job may run there.
func (l *runner) runsWithoutRecord(ctx context.Context, id string) error {
	tasks, listErr := l.client.Tasks(ctx) // without the list, the caller's general message applies
	i := slices.IndexFunc(tasks, func(t control.Task) bool { return t.ID == id })
	if i < 0 && !errors.As(listErr, new(control.IncompleteError)) {
		return nil
	}
	// The job may have started since the caller read its record.
	r, err := l.client.Jobs().Get(ctx, id)
	hasNoRecord := err == nil && r.State == jobstore.Unknown
	switch {
	case hasNoRecord && i >= 0:
		return exit.UsageError(fmt.Errorf("job %s is running in pool %s, which keeps no records", display.Printable(id), tasks[i].Pool),
			"`magne-actors tasks` shows it and `magne-actors cancel` cancels it; set store: true in that pool for records")
	case hasNoRecord:
		fmt.Fprintf(l.Stderr, "warning: %v. The job may be running there in a pool without records; check with `magne-actors tasks`\n", listErr)
	}
	return nil
}

func newJobCancelCmd(e *term.Env) *cobra.Command {
	return onJob(e, &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel a job that is running, queued or delayed",
		Long: "cancel marks a job as cancelled in the job store, which affects all instances. A running job is told to stop\n" +
			"within about a second and may still succeed; `job wait` shows how it ends. Any other job becomes a dead letter\n" +
			"when it reaches a worker. That includes an id without a record, because its job may still be queued.\n" +
			"`dlq replay --id ID` undoes the cancellation.\n\n" +
			"Exit status: 0 cancelled, now or earlier; 1 the job has already ended, or the instance has no job store;\n" +
			"2 the id is invalid, or the job is running in a pool without records; 3 the instance or its database does not answer.",
		Example: "  magne-actors job cancel export-17",
	}, cancelJob)
}

func cancelJob(ctx context.Context, l *runner, id string) error {
	if err := l.runsWithoutRecord(ctx, id); err != nil {
		return err
	}
	r, err := l.client.Jobs().Cancel(ctx, id)
	name := display.Printable(id)
	switch {
	case err != nil:
		return jobError(err)
	case !r.State.Final():
		return l.Print(r, "job "+name+" was told to stop\n")
	case r.State != jobstore.Cancelled:
		ended := fmt.Errorf("job %s was not cancelled: it has already ended in the state %s", name, r.State)
		if r.State == jobstore.Failed {
			ended = fmt.Errorf("%w. If it was sent again at least 2 s ago without a record, as by the outbox, that job is cancelled when it reaches a worker", ended)
		}
		return errors.Join(l.Print(r, ""), exit.Failed(exit.CodeError, ended, "%s shows the details", statusCommand(id)))
	case r.Task == "" && r.Step == "":
		fmt.Fprintf(l.Stderr, "according to the job store, no worker has started a job with the id %s, so check the id; if the job is queued or delayed for a pool with store: true, it will not run\n", name)
	}
	return l.Print(r, "job "+name+" is cancelled\n")
}

func statusCommand(id string) string {
	return "`magne-actors job status " + display.ShellWord(id) + "`"
}

// jobError adds an exit status and advice to an error of control.Jobs.
func jobError(err error) error {
	reply, replied := errors.AsType[control.ReplyError](err)
	switch {
	case errors.Is(err, jobstore.ErrInvalid):
		return exit.UsageError(err, "try: magne-actors job list --help")
	case errors.Is(err, control.ErrNotOffered):
		return exit.Failed(exit.CodeError, errors.New("the instance has no job store"),
			"set store: true in a pool of magne.yaml and restart the instance; see docs/store.md.\n"+
				"  Without a store, the search in `magne-actors ui` finds running jobs, delayed jobs and dead letters")
	case replied && errors.Is(err, control.ErrDenied):
		return exit.Failed(exit.CodeUnreachable, reply, "pass control.token with --token-file, or use the control socket")
	case replied && errors.Is(err, control.ErrUncertain):
		return exit.Failed(exit.CodeUnreachable, reply, "the instance is running, but its job store did not answer; `magne-actors doctor` checks the database.\n"+
			"  The change may have been stored: run the command again unless `magne-actors job status` shows it")
	case replied:
		return exit.Failed(exit.CodeUnreachable, reply, "the instance is running, but its job store did not answer; `magne-actors doctor` checks the database")
	}
	return err
}

// recordText formats a record with one field on each line.
func recordText(r *jobstore.Record) string {
	t := term.NewTable()
	row := func(name, value string) {
		if value != "" {
			t.Row(name, display.Harmless(value))
		}
	}
	row("id", r.ID)
	row("state", stateText(r))
	row("step", r.Step)
	row("task", r.Task)
	row("queue", r.Queue)
	if r.Attempt > 0 {
		row("attempt", strconv.Itoa(r.Attempt))
	}
	row("host", r.Node)
	row("started", timeText(r.Started))
	row("updated", timeText(r.Updated))
	row("waits for", waitsText(r))
	row("due", timeText(r.Due))
	row("progress", progressText(r))
	row("arguments", r.Args)
	row("result", resultText(r))
	if r.Error != nil {
		row("error", r.Error.Message)
		row("error kind", r.Error.Kind)
		row("reason", r.Error.Reason)
	}
	return t.String() + failuresText(r) + stepsText(r)
}

func stateText(r *jobstore.Record) string {
	if r.CancelRequested && !r.State.Final() {
		return string(r.State) + " (cancelling)"
	}
	if r.ReplacementWaits {
		return string(r.State) + " (a replacement follows)"
	}
	return string(r.State)
}

func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return display.When(&t)
}

// progressText returns the task's last progress report, unless the task has succeeded since.
func progressText(r *jobstore.Record) string {
	switch p := r.Progress; {
	case p == nil, r.State == jobstore.Done:
		return ""
	case p.Message == "":
		return fmt.Sprintf("%.0f%%", p.Percent)
	default:
		return fmt.Sprintf("%.0f%% %s", p.Percent, display.Harmless(p.Message))
	}
}

// resultText returns the result as one line of JSON. The control API has already made it compact.
func resultText(r *jobstore.Record) string { return string(display.Escaped(r.Result)) }
