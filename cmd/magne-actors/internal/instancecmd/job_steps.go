package instancecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/task"
)

func newJobSignalCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "signal ID NAME [JSON]",
		Short: "Send a signal to a job with steps",
		Long: "signal gives a value to the job that waits for NAME, or that will wait for it later; see docs/steps.md.\n" +
			"The value is null unless JSON is given. For a durable task, the signals of a name form a queue.\n" +
			"For any other task, only the first one counts.\n\n" +
			"Exit status: 0 the job has a signal of that name, but may not have read it; 1 the job had succeeded before the signal\n" +
			"arrived, its wait has timed out, or the instance has no job store; 2 the id, name or value is invalid; 3 the instance\n" +
			"or its database does not answer.",
		Example: "  magne-actors job signal order-17 approved '{\"by\": \"ada\"}'",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 3 {
				return nil
			}
			return term.Exactly("the id of a job", "the name of a signal")(cmd, args)
		},
	}
	var o durable.SignalOptions
	cmd.Flags().StringVar(&o.Key, "key", "", "signals of one name with the same key count once, so the command is safe to repeat")
	cmd.Flags().DurationVar(&o.Expires, "expires", 0, "drop the signal if no wait has taken it within this time (only for durable tasks)")
	cmd.ValidArgsFunction = newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		return signalJob(durable.WithSignalOptions(ctx, o), l, args)
	}).completeJobID
	return cmd
}

func signalJob(ctx context.Context, l *runner, args []string) error {
	id := args[0]
	name := args[1]
	value := json.RawMessage(append(args, "null")[2])
	if err := errors.Join(jobstore.CheckID(id), jobstore.CheckStepName(name)); err != nil {
		return exit.UsageError(err, "try: magne-actors job signal --help")
	} else if !json.Valid(value) {
		return exit.UsageError(fmt.Errorf("the value %.40q is not JSON", value), `write a string with its quotes, as in '"yes"'`)
	}
	if err := l.runsWithoutRecord(ctx, id); err != nil {
		return err
	}
	r, err := l.client.Jobs().Signal(ctx, id, name, value)
	if errors.Is(err, jobstore.ErrInvalid) {
		return exit.UsageError(err, "try: magne-actors job signal --help")
	} else if err != nil {
		return jobError(err)
	}
	note, err := signalOutcome(&r, name, value)
	if err != nil {
		return errors.Join(l.Print(r, ""), exit.Failed(exit.CodeError, err, "%s shows the details", statusCommand(id)))
	}
	if note != "" {
		fmt.Fprintln(l.Stderr, note)
	}
	if warning := signalOptionsWarning(&r, name, value, durable.SignalOptionsOf(ctx)); warning != "" {
		fmt.Fprintln(l.Stderr, warning)
	}
	return l.Print(r, fmt.Sprintf("job %s has the signal %s\n", display.Printable(id), display.Printable(name)))
}

// signalOutcome returns an error if the job with the record r will not see a signal, and otherwise what
// the sender should know about it.
func signalOutcome(r *jobstore.Record, name string, value json.RawMessage) (note string, err error) {
	var got jobstore.Step
	for _, s := range r.Steps {
		if s.Kind == jobstore.StepSignal && s.Name == name {
			got = s
		}
	}
	taken := hasTaken(r, name, value)
	isUnread := got.State == durable.StateUnread
	if isUnread || got.State == "" && (r.State != jobstore.Done || taken) {
		got = jobstore.Step{State: jobstore.StepDone} // a durable task has the signal, or has already taken it
	}
	var awaited string
	for _, w := range r.WaitsFor {
		if w.Kind == jobstore.StepSignal && !taken && !slices.Contains(r.WaitsFor, jobstore.StepKey{Kind: jobstore.StepSignal, Name: name}) {
			awaited = w.Name
		}
	}
	id := display.Printable(r.ID)
	switch {
	case got.State == jobstore.StepTimedOut:
		return "", fmt.Errorf("the signal is too late: the wait of job %s has timed out", id)
	case got.State != jobstore.StepDone:
		return "", fmt.Errorf("job %s has already ended in the state %s", id, r.State)
	case got.Value != nil && display.JSON(got.Value) != display.JSON(value):
		// Until a job has used a step, its record does not show whether the task is durable.
		return "an earlier signal of that name has the value " + valueText(got.Value) + "; only a durable task gets later ones too, one for each key", nil
	case r.State == jobstore.Done && isUnread && !taken:
		return "the job has succeeded without reading this signal", nil
	case r.State == jobstore.Done:
		return "the job has received such a signal, and has succeeded", nil
	case r.State == jobstore.Failed && r.Error != nil && r.Error.Kind == task.KindWaitTimeout:
		return "the job is a dead letter because a wait has timed out, and a replay gets the same timeout: send the job again with a new id", nil
	case r.State == jobstore.Failed, r.State == jobstore.Cancelled:
		return "the job is a dead letter, and gets the signal when it is replayed, unless its wait has timed out", nil
	case awaited != "" && r.State == jobstore.Waiting:
		return "the job waits for the signal " + display.Printable(awaited) + ", so check the name", nil
	case r.Task == "" && r.Step == "":
		return "no worker has started a job with the id " + id + ", so check the id; the signal is kept for it", nil
	}
	return "", nil
}

// signalOptionsWarning says if --expires may have no effect, or if --key may have made the job ignore the value.
func signalOptionsWarning(r *jobstore.Record, name string, value json.RawMessage, o durable.SignalOptions) string {
	var mayNotBeDurable, isUnread bool
	for _, s := range r.Steps {
		if s.Kind == jobstore.StepSignal && s.Name == name {
			mayNotBeDurable = s.State != durable.StateUnread
			isUnread = isUnread || s.Value == nil || display.JSON(s.Value) == display.JSON(value)
		}
	}
	switch {
	case o.Expires > 0 && mayNotBeDurable:
		return "--expires applies only if the task is durable: any other task can also get the signal later"
	case o.Key != "" && !mayNotBeDurable && !isUnread && !hasTaken(r, name, value):
		return "the job's record does not show this value: if an earlier signal had the same key, this one is ignored, even if that one has expired"
	}
	return ""
}

// hasTaken reports whether a durable job has taken such a signal.
func hasTaken(r *jobstore.Record, name string, value json.RawMessage) bool {
	return slices.ContainsFunc(r.Steps, func(s jobstore.Step) bool {
		return s.Kind == jobstore.StepSignal && s.State == jobstore.StepDone && s.Name != name && slices.Contains(durable.SignalNames(s.Name), name) &&
			(s.Value == nil || display.JSON(s.Value) == display.JSON(value))
	})
}

// stepsText formats the steps of a job as a timeline. The members of a gather share one line.
func stepsText(r *jobstore.Record) string {
	entries := jobstore.Timeline(r.Steps)
	if len(entries) == 0 {
		return ""
	}
	t := term.NewTable("AT", "KIND", "NAME", "STATE", "VALUE")
	for _, s := range entries {
		state := strings.ReplaceAll(string(s.State), "_", " ")
		value := valueText(s.Value)
		if s.State == jobstore.StepWaiting && r.State.Final() {
			state = "not ended"
		} else if s.State == jobstore.StepWaiting {
			state += " until " + timeText(s.Due)
		}
		if s.Kind == jobstore.StepGather {
			value = fmt.Sprintf("%d of %s ended", s.Ended, display.Count(s.Members, "job"))
		}
		t.Row(timeText(s.At), string(s.Kind), display.Printable(s.Name), state, value)
	}
	return "\n" + t.String()
}

func valueText(value json.RawMessage) string { return clip.Text(string(display.Escaped(value)), 80) }

// waitsText says what a waiting job waits for, or returns "".
func waitsText(r *jobstore.Record) string {
	var waits []string
	for _, w := range r.WaitsFor {
		text := string(w.Kind) + " " + display.Printable(w.Name)
		switch w.Kind {
		case jobrecord.KindLimit:
			text = display.Printable(control.LimitText(w.Name))
		case jobrecord.KindHold:
			text = "the end of the hold on its key (see `magne-actors throttle holds " + display.ShellWord(w.Name) + "`)"
		default:
		}
		waits = append(waits, text)
	}
	return strings.Join(waits, ", ")
}
