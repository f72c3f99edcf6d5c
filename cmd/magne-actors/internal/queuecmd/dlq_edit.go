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

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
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
	f := addDeadFlags(cmd, noLimit, moveTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var q deadQueue
		var old []byte
		err := browse(e, cmd, f, func(ctx context.Context, br *browser) (err error) {
			if q, err = br.find(args[0], f.asIs); err != nil {
				return err
			}
			old, err = br.only(ctx, q, args[1])
			return err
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
		err = browse(e, cmd, f, func(ctx context.Context, br *browser) error { return br.exchange(ctx, q, args[1], old, d) })
		if err != nil {
			fmt.Fprintf(e.Stderr, "your text is in %s\n", file)
			return err
		}
		_ = os.Remove(file)
		return e.Print(out, fmt.Sprintf("changed dead letter %s in %s\n", display.Printable(out.ID), display.Printable(q.Name)))
	}
	return cmd
}

// only returns the one letter that has the id, as text.
func (br *browser) only(ctx context.Context, q deadQueue, id string) ([]byte, error) {
	var text []byte
	found := 0
	br.want([]string{id})
	s, err := br.scan(ctx, q.Name, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) (err error) {
		t.Pass(d.Tag)
		if l.ID != id {
			return nil
		}
		if l.Unreadable {
			return fmt.Errorf("message %q: %w", id, dlq.ErrUnreadable)
		}
		found++
		text, err = letterText(d)
		return err
	}, nil)
	switch {
	case err != nil:
		return nil, explainMove(err)
	case found == 0:
		return nil, s.none()
	case found > 1:
		return nil, exit.Failed(exit.CodeError, fmt.Errorf("%d dead letters in %s have the id %q", found, display.Printable(q.Name), id),
			"only one can be edited: export them, and import what they should be")
	}
	return text, nil
}

// letterText is a letter for an editor. It lacks what republishing removes, so that reading the
// letter does not change its text.
func letterText(d *broker.Delivery) ([]byte, error) {
	stable := *d
	stable.Properties = d.Republication().Properties
	delete(stable.Headers, broker.HeaderRoute)
	text, err := dlq.EncodeText(&stable)
	return display.Escaped(text), err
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

// exchange publishes a letter in the place of the one that is still as it was in old,
// and then removes that.
func (br *browser) exchange(ctx context.Context, q deadQueue, id string, old []byte, d *broker.Delivery) error {
	p, err := dlq.Copy(d, q.Name)
	if err != nil {
		return err
	}
	m, err := br.mover(ctx, &pace{}, nil)
	if err != nil {
		return err
	}
	defer m.close()
	found := false
	br.want([]string{id})
	_, err = br.scan(ctx, q.Name, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		if found || l.ID != id {
			t.Pass(d.Tag)
			return nil
		}
		if text, err := letterText(d); err != nil || !bytes.Equal(text, old) {
			return err
		}
		found, m.confirmed = true, t.Ack
		return m.publish(ctx, d.Tag, p)
	}, func(_ *amqp.Taking, err error) error { return m.finish(err) })
	if err == nil && !found {
		return exit.Failed(exit.CodeError, fmt.Errorf("dead letter %q is no longer in %s as it was", id, display.Printable(q.Name)), "nothing was changed: somebody else has it, or has changed it")
	}
	return explainMove(err)
}
