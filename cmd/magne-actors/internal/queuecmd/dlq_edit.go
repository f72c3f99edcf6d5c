package queuecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/statedir"
)

// edited is the JSON output of dlq edit.
type edited struct {
	Queue   string `json:"queue"`
	ID      string `json:"id"` // the id after editing
	Changed bool   `json:"changed"`
}

func newDlqEditCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "edit POOL ID",
		Short: "Edit a dead letter in a text editor",
		Long: "edit opens a dead letter as JSON in $VISUAL or $EDITOR: its properties, its headers with their types,\n" +
			"and its body. When that has changed, the edited copy is published to the same dead-letter queue,\n" +
			"and the old one removed when the broker has confirmed it; `dlq replay` runs it then. Nothing is changed\n" +
			"if the editor fails, or if the dead letter was changed or removed meanwhile; your edited file is then kept.",
		Example: "  magne-actors dlq edit work 7c9e6679-7425-40de-944b-e07fc1f90ae7\n" +
			"  EDITOR='sed -i s/widht/width/' magne-actors dlq edit work 7",
		Args: term.Exactly("a pool", "the id of a dead letter"),
	}
	f := addDeadFlags(cmd, messages.NoLimit, messages.MaxTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var q messages.DeadQueue
		var old []byte
		err := browse(e, cmd, f, func(ctx context.Context, br *browser) (err error) {
			if q, err = br.find(args[0], f.asIs); err != nil {
				return err
			}
			old, err = br.EditableText(ctx, q.Name, args[1])
			return explainMove(err)
		})
		if err != nil {
			return err
		}
		file, text, err := inEditor(cmd.Context(), e, old)
		if err != nil {
			return err
		}
		out := edited{Queue: q.Name, ID: args[1]}
		if bytes.Equal(text, old) {
			_ = os.Remove(file) // a leftover temporary file does no harm
			return e.Print(out, "not changed\n")
		}
		d, err := dlq.DecodeEdited(old, text)
		if err != nil {
			return exit.Failed(exit.CodeError, fmt.Errorf("the edited message is invalid: %w", err), "nothing was changed; your text is in %s", file)
		}
		out.ID = dlq.IDOfCopy(d, q.Name)
		out.Changed = true
		err = browse(e, cmd, f, func(ctx context.Context, br *browser) error {
			return explainMove(br.Replace(ctx, q.Name, args[1], old, d))
		})
		if err != nil {
			fmt.Fprintf(e.Stderr, "your text is in %s\n", file)
			return err
		}
		_ = os.Remove(file)
		return e.Print(out, fmt.Sprintf("changed dead letter %s in %s\n", display.Printable(out.ID), display.Printable(q.Name)))
	}
	return cmd
}

// inEditor lets the user edit text in a temporary file. It returns the file's name and new content.
func inEditor(ctx context.Context, e *term.Env, text []byte) (name string, changed []byte, err error) {
	f, err := statedir.FromEnv().CreateTemp("dead-letter-*.json") // mode 0600
	if err != nil {
		return "", nil, err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return "", nil, err
	}
	// Ignore Ctrl-C while the editor runs: the editor handles it.
	_, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	cmd := exec.CommandContext(ctx, "sh", "-c", editor+` "$1"`, "sh", f.Name()) // through a shell, because the variable may include arguments
	cmd.Stdin = e.Stdin
	cmd.Stdout = e.Stdout
	cmd.Stderr = e.Stderr
	if e.JSON() {
		cmd.Stdout = e.Stderr
	}
	if err := cmd.Run(); err != nil {
		return "", nil, exit.Failed(exit.CodeError, fmt.Errorf("editor %q: %w", editor, err), "nothing was changed; set $VISUAL or $EDITOR to use another editor; the text is in %s", f.Name())
	}
	s, err := openSource(e, f.Name())
	if err != nil {
		return "", nil, err
	}
	defer s.close()
	for l, err := range s.lines(maxExportLine) {
		if err != nil {
			return "", nil, exit.Failed(exit.CodeError, err, "nothing was changed; your text is in that file")
		}
		changed = append(append(changed, l.text...), '\n')
	}
	return f.Name(), changed, nil
}
