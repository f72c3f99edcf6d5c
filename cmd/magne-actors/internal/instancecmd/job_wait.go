package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// `job wait` polls, because the control API's own wait does not return when the progress changes.
const minJobPoll, maxJobPoll = 20 * time.Millisecond, 500 * time.Millisecond

func newJobWaitCmd(e *term.Env) *cobra.Command {
	var timeout time.Duration
	var quiet bool
	cmd := &cobra.Command{
		Use:   "wait ID",
		Short: "Wait until a job has ended, and print its result",
		Long: "wait prints the result of a job as JSON, or the whole record with -o json. Meanwhile it reports the state and\n" +
			"the progress on stderr. It continues through a restart of the instance and an outage of the database.\n" +
			"An id without a record may belong to a queued job, so wait also waits for it: use --timeout in scripts.\n\n" +
			"Exit status: 0 done; 1 done but the result was not stored, or the instance has no job store; 2 the id is\n" +
			"invalid, or the job is running in a pool without records; 3 the instance or its database does not answer;\n" +
			"4 failed, cancelled, expired or dropped; 5 not ended within --timeout.",
		Example: "  magne-actors job wait export-17\n  magne-actors job wait export-17 --timeout 5m -o json",
	}
	cmd.Flags().Var((*period)(&timeout), "timeout", "give up after this long, such as 90s or 2h (default: no limit)")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "do not report the state and the progress")
	return onJob(e, cmd, func(ctx context.Context, l *runner, id string) error {
		if timeout <= 0 && cmd.Flags().Changed("timeout") {
			return exit.UsageError(fmt.Errorf("--timeout %v is not above 0", timeout), "leave it out to wait without a limit")
		}
		r, err := l.awaitJob(ctx, id, timeout, quiet)
		if err != nil {
			return err
		}
		text := ""
		if len(r.Result) > 0 {
			text = resultText(&r) + "\n"
		}
		return errors.Join(l.Print(r, text), waitError(&r, timeout))
	})
}

// awaitJob returns the record when the job has ended or the timeout is over. Once the instance has
// answered, an outage is an error only if it lasts until the timeout.
func (l *runner) awaitJob(ctx context.Context, id string, timeout time.Duration, quiet bool) (jobstore.Record, error) {
	jobs := l.client.Jobs()
	waiting := ctx
	if timeout > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	r, err := jobs.Get(ctx, id)
	if err != nil {
		return r, jobError(err)
	}
	if r.State == jobstore.Unknown {
		if err := l.runsWithoutRecord(ctx, id); err != nil {
			return r, err
		}
	}
	reported := ""
	for pause := minJobPoll; !r.State.Final(); pause = min(2*pause, maxJobPoll) {
		if report := waitReport(&r, err); report != reported && !quiet {
			fmt.Fprintln(l.Stderr, report)
			reported = report
		}
		sleep(waiting, pause)
		switch next, failed := jobs.Get(waiting, id); {
		case failed == nil:
			r = next
			err = nil
		case waiting.Err() != nil:
			return r, jobError(err)
		case errors.Is(failed, control.ErrUnreachable) && !errors.Is(failed, control.ErrDenied):
			err = failed
		default:
			return r, jobError(failed)
		}
	}
	return r, nil
}

// waitReport describes a job that has not ended. err is the error of the latest request.
func waitReport(r *jobstore.Record, err error) string {
	switch {
	case err != nil:
		return "the instance or its database does not answer; still waiting"
	case r.State == jobstore.Unknown:
		return "no record yet: the job is queued or delayed, the id is wrong, or its pool lacks store: true; still waiting"
	}
	parts := []string{stateText(r)}
	if r.Step != "" {
		parts = append(parts, "step "+display.Printable(r.Step))
	}
	if !r.Due.IsZero() {
		parts = append(parts, "due at "+timeText(r.Due))
	} else if r.Attempt > 1 {
		parts = append(parts, fmt.Sprint("attempt ", r.Attempt))
	}
	if progress := progressText(r); progress != "" && r.State == jobstore.Running {
		parts = append(parts, progress)
	}
	return strings.Join(parts, ", ")
}

// waitError returns the error, with its exit status, for a job without a result.
func waitError(r *jobstore.Record, timeout time.Duration) error {
	name := display.Printable(r.ID)
	cause := ""
	if r.Error != nil {
		cause = ": " + display.Harmless(r.Error.Message)
	}
	switch {
	case r.State == jobstore.Unknown:
		return exit.Failed(exit.CodeNoAnswer, fmt.Errorf("job %s has no record after %v", name, timeout),
			"it is still queued or delayed, was never sent, ran in a pool without store: true, or its record has expired")
	case !r.State.Final():
		return exit.Failed(exit.CodeNoAnswer, fmt.Errorf("job %s is still %s after %v", name, r.State, timeout), "the job continues; you can wait for it again")
	case r.State != jobstore.Done:
		return exit.Failed(exit.CodeTaskFailed, fmt.Errorf("job %s has ended in the state %s%s", name, r.State, cause), "%s shows the details", statusCommand(r.ID))
	case r.Error != nil:
		return exit.Failed(exit.CodeError, fmt.Errorf("job %s is done, but its result was not stored%s", name, cause), "the task has succeeded, so do not send the job again")
	}
	return nil
}
