package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newDlqExportCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export POOL FILE",
		Short: "Write dead letters to a file",
		Long: "export writes dead letters to a new file, one JSON object a line: all properties, the headers with their\n" +
			"AMQP types, and the body in base64. They stay in the queue. FILE - is standard output. Without a filter\n" +
			"it writes all of them. If it cannot read all of them, it fails and leaves no file.",
		Example: "  magne-actors dlq export work work.jsonl\n  magne-actors dlq export work - --reason decode | jq -r .body_base64",
		Args:    term.Exactly("a pool", "a file"),
	}
	f := addDeadFlags(cmd, messages.NoLimit, messages.MaxTimeout)
	filter := addFilterFlags(cmd)
	cmd.Flags().BoolVar(&filter.All, "all", false, "export all messages (the default without a filter)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := filter.read(); err != nil {
			return err
		}
		if filter.All && !filter.Empty() {
			return exit.UsageError(dlq.ErrAllAndMore, "leave out either --all or the filter flags")
		}
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error {
			q, err := br.find(args[0], f.asIs)
			if err != nil {
				return err
			}
			return br.export(ctx, q, &filter.Filter, args[1])
		})
	}
	return cmd
}

// export writes dead letters to a new file, and removes the file if the export is incomplete.
func (br *browser) export(ctx context.Context, q messages.DeadQueue, filter *dlq.Filter, name string) error {
	if name == "-" {
		stop := surviveClosedPipes(ctx) // also after the scan, so that an incomplete export is always reported
		defer stop()
		out, err := br.write(ctx, q, filter, br.Env.Stdout)
		fmt.Fprint(br.Env.Stderr, exportText(&out, "standard output"))
		return errors.Join(err, out.RefusedError())
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return exit.Failed(exit.CodeError, err, "export does not overwrite files: choose another name")
	}
	if err != nil {
		return err
	}
	out, err := br.write(ctx, q, filter, file)
	if err = cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return errors.Join(br.Env.Print(out, exportText(&out, display.Printable(name))), out.RefusedError())
}

// write exports the matching dead letters to a writer, and adds advice to any error.
func (br *browser) write(ctx context.Context, q messages.DeadQueue, filter *dlq.Filter, to io.Writer) (messages.ExportResult, error) {
	out, err := br.Export(ctx, q.Name, filter, to)
	if errors.Is(err, context.DeadlineExceeded) {
		return out, exit.Failed(exit.CodeTemporary, fmt.Errorf("timed out after %d of %s", out.LookedAt, display.Count(out.Ready, "message")),
			"the export is incomplete: run it again with a longer --timeout")
	}
	return out, explainMove(err)
}

func exportText(o *messages.ExportResult, file string) string {
	text := fmt.Sprintf("exported %d of %s in %s to %s\n", o.Exported, display.Count(o.Ready, "message"), display.Printable(o.Queue), file)
	text += othersText(o.Others)
	if o.Limited {
		text += fmt.Sprintf("   %d were not scanned: raise --limit to scan more\n", o.Ready-o.LookedAt)
	}
	return text
}

func newDlqImportCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Publish dead letters from a file",
		Long: "import publishes what `dlq export` has written, each to the queue that it was in, or to --to. Every\n" +
			"message is mandatory and confirmed. It omits what only a broker may set: x-death, whose reason is kept in\n" +
			"x-reason, and the user id. FILE - is standard input. The file is read to its end before anything\n" +
			"is published. If a line is invalid, import reports it and publishes nothing.",
		Example: "  magne-actors dlq import work.jsonl\n  magne-actors dlq import work.jsonl --to magne.v1.dead.other --rate 100/s",
		Args:    term.Exactly("a file"),
	}
	f := connect.AddBrokerFlags(cmd, messages.MaxTimeout)
	fs := cmd.Flags()
	to := fs.String("to", "", "the `queue` to publish to (default: the one that they were in)")
	rate := fs.String("rate", "", "rate limit, such as 10/s, 600/m or 5/h")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		interval, err := parseRate(*rate)
		if err != nil {
			return err
		}
		s, err := openSource(e, args[0])
		if err != nil {
			return exit.UsageError(err, "FILE must be a file written by `magne-actors dlq export`")
		}
		defer func() { s.close() }()
		if err := s.keep(); err != nil {
			return err
		}
		total := 0
		for _, err := range s.letters(*to) {
			if err != nil {
				return exit.UsageError(err, "nothing was imported; each line must have the format that `magne-actors dlq export` writes")
			}
			total++
		}
		if err := s.rewind(); err != nil {
			return err
		}
		dead := &scanFlags{BrokerFlags: f, limit: messages.NoLimit}
		return browse(e, cmd, dead, func(ctx context.Context, br *browser) error {
			out, err := br.Import(ctx, s.letters(*to), total, interval)
			if out == nil {
				return err
			}
			return errors.Join(e.Print(out, fmt.Sprintf("imported %d of %s\n", out.Imported, display.Count(out.Lines, "message"))), explainMove(err))
		})
	}
	return cmd
}

// maxExportLine is the maximum length of a line of an export. It fits the largest message that a
// broker accepts, in base64.
const maxExportLine = 1 << 30

// letters yields the messages of an export, addressed to the queue to, or else to the queue that each
// was exported from.
func (s *source) letters(to string) iter.Seq2[*broker.Publication, error] {
	return func(yield func(*broker.Publication, error) bool) {
		for l, err := range s.lines(maxExportLine) {
			var p *broker.Publication
			if err == nil {
				if p, err = decodeExportLine(l.text, to); err != nil {
					err = s.at(l, err)
				}
			}
			if !yield(p, err) {
				return
			}
		}
	}
}

func decodeExportLine(text []byte, to string) (*broker.Publication, error) {
	d, err := dlq.Decode(text)
	if err != nil {
		return nil, err
	}
	queue := cmp.Or(to, d.Queue)
	if queue == "" {
		return nil, fmt.Errorf("message %q does not say which queue it was in: name a queue with --to", dlq.IDOf(d))
	}
	return dlq.Copy(d, queue)
}
