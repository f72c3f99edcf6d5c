package instancecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/units"
)

// jobListFlags are the flags of `job list`.
type jobListFlags struct {
	jobstore.Filter
	state term.Choice
	since string
}

func newJobListCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List and search job records",
		Long: "list shows the records that match all given filters. The most recently changed come first; with --id they\n" +
			"are sorted by id. If there are more than --limit, it prints the --after value for the next page, which is the\n" +
			"field next with -o json. -o wide adds the arguments. `job status` shows a job's result.\n\n" +
			"Exit status: 0 ok, even if nothing matches; 1 the instance has no job store; 2 a filter is invalid;\n" +
			"3 the instance or its database does not answer.",
		Example: "  magne-actors job list --state failed --since 2h\n  magne-actors job list --task export --grep ada@example.com\n" +
			"  magne-actors job list --id order-17 -o json",
		Args: term.NoArgs,
	}
	f := &jobListFlags{}
	fs := cmd.Flags()
	for _, s := range jobstore.States() {
		f.state.Words = append(f.state.Words, string(s))
	}
	fs.Var(&f.state, "state", "only jobs in this `STATE`: running, waiting, done, failed, cancelled, expired or dropped")
	fs.StringVar(&f.Queue, "queue", "", "only jobs from this `QUEUE`")
	fs.StringVar(&f.Task, "task", "", "only jobs of this `TASK`")
	fs.StringVar(&f.IDPrefix, "id", "", "only jobs whose id starts with `PREFIX`")
	fs.StringVar(&f.since, "since", "", "only jobs that changed since this `TIME`: 2026-12-01T08:00:00Z, 2026-12-01, 18:10, or how long ago: 2h, 7d")
	fs.StringVar(&f.Grep, "grep", "", "only jobs whose arguments, result or error contain this `TEXT`; slow in a large store without other filters")
	fs.IntVar(&f.Limit, "limit", 50, fmt.Sprint("jobs on a page, at most ", jobstore.MaxLimit))
	fs.StringVar(&f.After, "after", "", "continue at this `POSITION`, which the previous page has printed")
	l := newRunner(e, cmd, f.list)
	term.Complete(cmd, "state", f.state.Words)
	for flag, field := range map[string]func(*jobstore.Record) string{
		"queue": func(r *jobstore.Record) string { return r.Queue },
		"task":  func(r *jobstore.Record) string { return r.Task },
	} {
		_ = cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return l.completeFromJobs(cmd.Context(), jobstore.Filter{Limit: jobstore.MaxLimit}, field)
		}) // fails only if the flag does not exist
	}
	return cmd
}

func (f *jobListFlags) list(ctx context.Context, l *runner, _ []string) error {
	if f.Limit < 1 || f.Limit > jobstore.MaxLimit {
		return exit.UsageError(fmt.Errorf("--limit %d is not from 1 to %d", f.Limit, jobstore.MaxLimit), "--after continues a longer list")
	}
	if f.since != "" {
		var ok bool
		if f.Since, ok = units.ParseSince(f.since, time.Now()); !ok {
			return exit.UsageError(fmt.Errorf("--since %.40q is not a valid time", f.since), "write --since 2026-12-01T08:00:00Z, 2026-12-01, 18:10, or how long ago: 2h, 7d")
		}
	}
	f.State = jobstore.State(f.state.Word)
	page, err := l.client.Jobs().List(ctx, f.Filter)
	if err != nil {
		return jobError(err)
	}
	err = l.Print(page, jobTable(page.Jobs, l.options().Wide))
	if page.Next != "" && !l.JSON() {
		fmt.Fprintf(l.Stderr, "there are more jobs: repeat the command with --after %s\n", display.ShellWord(page.Next))
	}
	return err
}

func jobTable(jobs []jobstore.Record, wide bool) string {
	const longestDetail = 80
	if len(jobs) == 0 {
		return "no job records match\n"
	}
	columns := 7
	if wide {
		columns++
	}
	t := term.NewTable([]any{"ID", "STATE", "TASK", "QUEUE", "ATTEMPT", "UPDATED", "PROGRESS OR ERROR", "ARGUMENTS"}[:columns]...)
	for i := range jobs {
		r := &jobs[i]
		detail := progressText(r)
		if r.Error != nil && r.State != jobstore.Running {
			detail = display.Harmless(r.Error.Message)
		}
		if !wide {
			detail = clip.Text(detail, longestDetail)
		}
		t.Row([]any{
			display.Printable(r.ID), stateText(r), display.Word(r.Task), display.Word(r.Queue), r.Attempt, timeText(r.Updated), detail, display.Harmless(r.Args),
		}[:columns]...)
	}
	return t.String()
}

// completeJobID completes the id of a job. Without a prefix, it offers the most recent jobs.
func (l *runner) completeJobID(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return l.completeFromJobs(cmd.Context(), jobstore.Filter{IDPrefix: prefix}, func(r *jobstore.Record) string { return r.ID })
}

// completeFromJobs offers the distinct values of one field of the records that match f.
func (l *runner) completeFromJobs(ctx context.Context, f jobstore.Filter, field func(*jobstore.Record) string) (values []cobra.Completion, _ cobra.ShellCompDirective) {
	client, err := l.instance()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(ctx, completeTimeout)
	defer cancel()
	page, _ := client.Jobs().List(ctx, f) // without a store there is nothing to offer
	for i := range page.Jobs {
		if value := field(&page.Jobs[i]); display.Printable(value) == value && !slices.Contains(values, value) {
			values = append(values, value)
		}
	}
	return values, cobra.ShellCompDirectiveNoFileComp
}
