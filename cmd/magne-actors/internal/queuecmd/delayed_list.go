package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newDelayedListCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List delayed jobs and waiting retries",
		Long: "list shows the messages in the delay queues, the earliest first. KIND is later (sent with a delay), retry\n" +
			"or deferred (by a limit or fair queuing). ATTEMPT is the attempt that the message waits for, and ERROR is the error\n" +
			"of its last failed attempt. With job records, a job that will not run is marked, for example as cancelled or replaced.\n" +
			"Jobs that wait in the job store have no due time. They come last, the oldest first, and KIND names their limit.",
		Example: "  magne-actors delayed list\n  magne-actors delayed list --task resize --limit 100000 -o json",
		Args:    term.NoArgs,
	}
	f := addScanFlags(cmd, scanLimit, scanTimeout)
	filter := addDelayFilter(cmd)
	n := cmd.Flags().IntP("number", "n", 100, "maximum number of messages to show")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *n < 1 {
			return exit.UsageError(fmt.Errorf("-n %d", *n), "-n takes a number from 1 up")
		}
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error { return br.listDelayed(ctx, filter, *n) })
	}
	return cmd
}

func (br *browser) listDelayed(ctx context.Context, filter *delayFilter, n int) error {
	list := []messages.DelayedMessage{}
	s, err := br.ListDelayed(ctx, filter.filter(), func(_ *broker.Delivery, m *messages.DelayedMessage) { list = append(list, *m) })
	if err != nil {
		return explainDelay(err)
	}
	slices.SortStableFunc(list, func(a, b messages.DelayedMessage) int { return cmp.Compare(a.SortKey(), b.SortKey()) })
	if len(list) > n {
		fmt.Fprintf(br.Env.Stderr, "%d of %d shown: -n shows more\n", n, len(list))
		list = list[:n]
	}
	text := delayedTable(list, time.Now())
	unread := s.StoreError()
	if unread != nil {
		fmt.Fprintln(br.Env.Stderr, unread)
	}
	if len(list) == 0 && (s.Limited || s.Shared || unread != nil) {
		text = ""
	}
	err = br.Env.Print(list, text)
	if len(list) == 0 && s.Limited {
		return errors.Join(err, s.NotFound())
	}
	return errors.Join(err, s.Incomplete())
}

func delayedTable(list []messages.DelayedMessage, now time.Time) string {
	if len(list) == 0 {
		return "no delayed messages\n"
	}
	t := term.NewTable("ID", "TASK", "QUEUE", "KIND", "DUE", "IN", "ATTEMPT", "ERROR")
	for _, m := range list {
		t.Row(display.Printable(m.ID), display.Word(m.Task), display.Word(m.Queue), kindText(&m), display.When(m.Due), remaining(m.Due, now),
			m.Attempt, shortened(cmp.Or(m.Error, "-")))
	}
	return t.String()
}

// kindText says why a message is delayed, and why it will not run if that is known.
func kindText(m *messages.DelayedMessage) string {
	text := string(m.Kind)
	if m.In == messages.InStep {
		text += " of a step"
	}
	if m.Limit != "" {
		text += " by " + display.Printable(m.Limit)
	}
	if m.State != "" {
		text += ", " + display.Printable(m.State)
	}
	return text
}

// remaining formats the time left until due.
func remaining(due *time.Time, now time.Time) string {
	if due == nil {
		return "-"
	}
	return max(0, due.Sub(now)).Round(time.Second).String()
}

func newDelayedShowCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show ID...",
		Short: "Show delayed jobs with their headers and bodies",
		Long: "show prints delayed messages in full. ID is the message id; a message without one has an id derived\n" +
			"from its content, which list shows.",
		Example: "  magne-actors delayed show 7c9e6679-7425-40de-944b-e07fc1f90ae7 -o json",
		Args:    cobra.MinimumNArgs(1),
	}
	f := addScanFlags(cmd, scanLimit, scanTimeout)
	body := cmd.Flags().Int("body", 1024, "maximum number of bytes to show of each body")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *body < 0 {
			return exit.UsageError(fmt.Errorf("--body %d", *body), "--body takes a number from 0 up")
		}
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error {
			return br.showDelayed(ctx, args, *body)
		})
	}
	return cmd
}

// shownDelayed is the JSON output of delayed show for one message.
type shownDelayed struct {
	messages.DelayedMessage
	Message peeked `json:"message"`
}

func (br *browser) showDelayed(ctx context.Context, ids []string, body int) error {
	out := []shownDelayed{}
	s, err := br.FindDelayed(ctx, ids, func(d *broker.Delivery, m *messages.DelayedMessage) {
		out = append(out, shownDelayed{DelayedMessage: *m, Message: bounded(d, body)})
	})
	if err != nil {
		return explainDelay(err)
	}
	var text strings.Builder
	for i := range out {
		m := &out[i]
		due := fmt.Sprintf("due %s (in %s)", display.When(m.Due), remaining(m.Due, time.Now()))
		if m.In == messages.InStore {
			due = "starts when its turn comes"
		}
		fmt.Fprintf(&text, "%s: task %s for queue %s (%s, attempt %d), %s, waits in %s\n", display.Printable(m.ID), display.Word(m.Task),
			display.Word(m.Queue), kindText(&m.DelayedMessage), m.Attempt, due, m.In)
		m.Message.write(&text, i+1)
	}
	err = br.Env.Print(out, text.String())
	if len(out) == 0 {
		return errors.Join(err, s.NotFound())
	}
	if unread := s.StoreError(); unread != nil {
		fmt.Fprintln(br.Env.Stderr, unread)
	}
	return errors.Join(err, s.CheckIDs())
}
