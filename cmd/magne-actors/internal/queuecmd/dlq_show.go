package queuecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/task/codec"
)

// filterFlags holds the flags that select dead letters.
type filterFlags struct {
	dlq.Filter
	before string
}

func addFilterFlags(cmd *cobra.Command) *filterFlags {
	f := &filterFlags{}
	fs := cmd.Flags()
	fs.StringArrayVar(&f.IDs, "id", nil, "only the job with this `ID`, or the dead letter with this key (repeatable)")
	fs.StringSliceVar(&f.Groups, "group", nil, "only messages in this `GROUP`, as listed by dlq groups (repeatable)")
	fs.StringSliceVar(&f.Reasons, "reason", nil, "only messages with this `REASON`, such as max_attempts (repeatable)")
	fs.StringSliceVar(&f.Tasks, "task", nil, "only messages of this `TASK` (repeatable)")
	fs.StringVar(&f.before, "before", "", "only messages that first failed before this `TIME`: 2026-12-01T08:00:00Z, 2026-12-01, or how long ago: 24h, 7d")
	return f
}

// read parses --before into the filter.
func (f *filterFlags) read() (err error) {
	if f.before != "" {
		f.Before, err = parseBefore(f.before, time.Now())
	}
	return err
}

func newDlqShowCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show POOL [ID]",
		Short: "Show dead letters in detail",
		Long: "show prints dead letters: the reason and error, the number of attempts, the worker, the crash report if\n" +
			"the worker process crashed, RabbitMQ's x-death history, their headers and the\n" +
			"beginning of their bodies. ID is the message id; a message without one has an id made from its content.\n" +
			"The dead letter of the job that `job status ID` shows comes first, and those of other jobs are marked as obsolete.",
		Example: "  magne-actors dlq show work\n" +
			"  magne-actors dlq show work 7c9e6679-7425-40de-944b-e07fc1f90ae7\n" +
			"  magne-actors dlq show work --group 1f0c9a3e -n 1 -o json",
		Args: cobra.RangeArgs(1, 2),
	}
	f := addDeadFlags(cmd, scanLimit, scanTimeout)
	filter := addFilterFlags(cmd)
	n := cmd.Flags().IntP("number", "n", 10, "maximum number of messages to show")
	body := cmd.Flags().Int("body", 1024, "maximum number of bytes to show of each body")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *n < 1 || *body < 0 {
			return exit.UsageError(fmt.Errorf("-n %d --body %d", *n, *body), "-n takes a number from 1 up, --body one from 0 up")
		}
		if len(args) == 2 {
			filter.IDs = append(filter.IDs, args[1])
		}
		if err := filter.read(); err != nil {
			return err
		}
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error {
			q, err := br.find(args[0], f.asIs)
			if err != nil {
				return err
			}
			return br.show(ctx, q, &filter.Filter, *n, *body)
		})
	}
	return cmd
}

func (br *browser) show(ctx context.Context, q messages.DeadQueue, filter *dlq.Filter, n, body int) error {
	out := []shownLetter{}
	found := 0
	s, err := br.ListDead(ctx, q.Name, filter, func(d *broker.Delivery, l *dlq.Letter) {
		found++
		if len(out) < n {
			l.Key = dlq.KeyOf(d)
			out = append(out, shownLetter{Letter: *l, Message: bounded(d, body), Bytes: len(d.Body), decoded: decodedBody(d, body)})
		}
	})
	if err != nil {
		return explainScan(err)
	}
	var text strings.Builder
	ids := map[string]int{}
	for i := range out {
		ids[out[i].ID]++
	}
	for i := range out {
		out[i].sharesID = ids[out[i].ID] > 1
		out[i].write(&text)
	}
	switch {
	case found == 0 && !filter.Empty():
		return errors.Join(br.Env.Print(out, ""), s.NotFound())
	case found == 0 && s.Incomplete() == nil:
		fmt.Fprintf(&text, "no dead letters in %s\n", display.Printable(q.Name))
	case found > len(out):
		fmt.Fprintf(&text, "%d of %d shown: -n shows more\n", len(out), found)
	}
	return errors.Join(br.Env.Print(out, text.String()), s.CheckIDs())
}

// shownLetter is the JSON output of dlq show for one dead letter.
type shownLetter struct {
	dlq.Letter
	Bytes   int    `json:"body_bytes"` // the size of the complete body
	Message peeked `json:"message"`    // its body is truncated to --body bytes

	decoded  string // see decodedBody
	sharesID bool   // another shown dead letter has its id
}

// decodedBody returns up to n bytes of the text in a compressed body or one in another charset. It returns ""
// for any other body.
func decodedBody(d *broker.Delivery, n int) string {
	text, err := codec.Plain(job.Raw(d))
	if err != nil || !utf8.Valid(text) || bytes.Equal(text, d.Body) {
		return ""
	}
	return clip.Text(string(text), n)
}

// bounded returns a message with its body truncated to n bytes. It does not split a UTF-8 character
// of a text body.
func bounded(d *broker.Delivery, n int) peeked {
	short := *d
	if len(d.Body) > n {
		short.Body = d.Body[:n]
		for cut := n; utf8.Valid(d.Body) && !utf8.Valid(short.Body); cut-- {
			short.Body = d.Body[:cut]
		}
	}
	return show(&short)
}

// write formats a dead letter as text.
func (s *shownLetter) write(b *strings.Builder) {
	line := func(what, format string, args ...any) {
		fmt.Fprintf(b, "   %-9s %s\n", what, display.Harmless(fmt.Sprintf(format, args...)))
	}
	fmt.Fprintf(b, "%s: reason %s, task %s, group %s\n", display.Printable(s.ID), display.Word(s.Reason), display.Word(s.Task), s.Group)
	if s.Obsolete {
		line("obsolete", "its id now means another job")
	}
	if s.Obsolete || s.sharesID {
		line("key", "%s selects only this dead letter, in place of its id", s.Key)
	}
	if s.Error != "" {
		line("error", "%s", s.Error)
	}
	line("tried", "%s on %s, from queue %s, failed first %s", display.Count(s.Attempts, "attempt"), display.Word(s.Node), display.Word(s.Queue), display.When(s.FirstSeen))
	if s.Exchange != "" {
		line("published", "to exchange %q with routing key %q", s.Exchange, s.RoutingKey)
	} else if s.RoutingKey != "" {
		line("published", "to the default exchange with routing key %q", s.RoutingKey)
	}
	if s.Replays > 0 {
		line("replayed", "%s, the last time %s; its first reason was %s", display.Count(s.Replays, "time"), display.When(s.ReplayedAt), display.Word(s.FirstReason))
	}
	if s.Lost > 0 {
		line("lost", "worker processes that crashed while running it: %d", s.Lost)
	}
	for text := range strings.Lines(s.Traceback) {
		line("traceback", "%s", strings.TrimRight(text, "\r\n"))
	}
	for text := range strings.Lines(s.CrashReport) {
		line("crash", "%s", strings.TrimRight(text, "\r\n"))
	}
	for _, d := range s.Deaths {
		line("x-death", "%s in queue %s, %s, first %s", d.Reason, d.Queue, display.Count(d.Count, "time"), display.When(d.Time))
	}
	if s.Unreadable {
		line("headers", "cannot be decoded by this client; they are intact on the broker")
	}
	for _, name := range slices.Sorted(maps.Keys(s.Message.Headers)) {
		if name != "x-death" && name != "x-autopsy" && name != "x-traceback" {
			line("header", "%s: %s", display.Printable(name), display.JSON(s.Message.Headers[name]))
		}
	}
	switch {
	case s.decoded != "":
		line("body", "%s (decoded from %d bytes)", s.decoded, s.Bytes)
	case s.Message.Body == nil:
		line("body", "%d bytes of binary data", s.Bytes)
	case s.Bytes > len(*s.Message.Body):
		line("body", "%s… (%d bytes)", *s.Message.Body, s.Bytes)
	default:
		line("body", "%s", *s.Message.Body)
	}
}
