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
	"github.com/magne-actors/magne-actors/internal/admin/messages"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// edited is what dlq edit prints with -o json.
type edited struct {
	Queue   string `json:"queue"`
	ID      string `json:"id"` // of the edited letter
	Changed bool   `json:"changed"`
}

func newDlqEditCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "edit POOL ID",
		Short: "Change a dead letter",
		Long: "edit opens a dead letter as JSON in $VISUAL or $EDITOR: its properties, its headers with their types,\n" +
			"and its body. When that has changed, the edited copy is published to the same dead-letter queue,\n" +
			"and the old one removed when the broker has confirmed it; `dlq replay` runs it then. Nothing is changed\n" +
			"when the editor fails, or when the dead letter is no longer there as it was: the edited file is kept then.",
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
			_ = os.Remove(file) // it is in a directory for such files
			return e.Print(out, "not changed\n")
		}
		d, err := dlq.Decode(text)
		if err != nil {
			return exit.Failed(exit.CodeError, fmt.Errorf("the edited letter: %w", err), "nothing was changed; your text is in %s", file)
		}
		out.ID, out.Changed = dlq.IDOf(d), true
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

// inEditor has a person change a text, and returns the file and what is in it then.
func inEditor(ctx context.Context, e *term.Env, text []byte) (name string, changed []byte, err error) {
	f, err := os.CreateTemp("", "dead-letter-*.json") // mode 0600
	if err != nil {
		return "", nil, err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return "", nil, err
	}
	// An interrupt from the keyboard is for the editor.
	_, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	cmd := exec.CommandContext(ctx, "sh", "-c", editor+` "$1"`, "sh", f.Name()) // it may have arguments
	cmd.Stdin, cmd.Stdout, cmd.Stderr = e.Stdin, e.Stdout, e.Stderr
	if e.JSON() {
		cmd.Stdout = e.Stderr
	}
	if err := cmd.Run(); err != nil {
		return "", nil, exit.Failed(exit.CodeError, fmt.Errorf("editor %q: %w", editor, err), "nothing was changed; $VISUAL or $EDITOR names another; the text is in %s", f.Name())
	}
	s, err := openSource(e, f.Name())
	if err != nil {
		return "", nil, err
	}
	defer s.close()
	for l, err := range s.lines(maxLetter) {
		if err != nil {
			return "", nil, exit.Failed(exit.CodeError, err, "nothing was changed; your text is in that file")
		}
		changed = append(append(changed, l.text...), '\n')
	}
	return f.Name(), changed, nil
}
