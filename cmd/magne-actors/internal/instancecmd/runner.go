package instancecmd

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/agext/levenshtein"
	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
	"github.com/magne-actors/magne-actors/internal/version"
	"github.com/magne-actors/magne-actors/supervisor"
)

// With -w the output is refreshed on every event, but at most once per minRefresh. It is also
// refreshed after watchEvery without events, because counters change without them.
const (
	watchEvery = time.Second
	minRefresh = 100 * time.Millisecond
)

const healthText = "Exit status: 0 healthy, 1 degraded, 2 failed, 3 no instance answers."

// runner runs a command against a running instance and holds the flags that all such commands share.
type runner struct {
	*term.Env
	instance func() (control.Client, error)
	watch    *bool // -w; nil if the command does not have it
	plain    *bool // --no-color
	appends  bool  // -w appends output instead of redrawing it, and once does the waiting
	client   control.Client
	once     func(ctx context.Context, l *runner, args []string) error
}

// newRunner adds the shared flags to cmd and makes it call once, or call it repeatedly with -w.
func newRunner(e *term.Env, cmd *cobra.Command, once func(ctx context.Context, l *runner, args []string) error) *runner {
	l := &runner{Env: e, once: once, instance: connect.AddInstanceFlags(cmd), plain: cmd.Flags().Bool("no-color", false, "no colours on a terminal, as with NO_COLOR")}
	term.AddForms(e, cmd)
	cmd.ValidArgsFunction = l.complete
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var err error
		if l.client, err = l.instance(); err != nil {
			return err
		}
		if l.watch == nil || !*l.watch {
			return connect.NoInstance(l.once(cmd.Context(), l, args))
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		return l.repeat(ctx, func() error { return connect.NoInstance(l.once(ctx, l, args)) })
	}
	return l
}

// watched gives the command the flag -w. Such a command changes nothing, so it may also use the service.
func (l *runner) watched(cmd *cobra.Command) {
	connect.AllowService(cmd)
	text := "refresh on every event and every second, until interrupted or the instance ends"
	if l.appends {
		text = "keep printing new entries, until interrupted or the instance ends"
	}
	l.watch = cmd.Flags().BoolP("watch", "w", false, text)
}

// repeat calls once whenever the output may have changed, until ctx ends or once fails, and returns
// the last result. An exit status that only reports bad health does not stop the loop.
func (l *runner) repeat(ctx context.Context, once func() error) error {
	var last error
	news := l.refreshWaiter(ctx)
	for {
		if term.IsTerminal(l.Stdout) && !l.JSON() && !l.appends {
			_, _ = l.Stdout.Write([]byte("\x1b[H\x1b[2J")) // the print after it fails as well
		}
		err := once()
		if ctx.Err() != nil {
			return last
		}
		if s, ok := errors.AsType[*exit.StatusError](err); err != nil && !(ok && s.Err == nil) {
			return err
		}
		last = err
		news(ctx)
		if ctx.Err() != nil {
			return last
		}
	}
}

// refreshWaiter returns a function that blocks until the next refresh is due.
func (l *runner) refreshWaiter(ctx context.Context) func(ctx context.Context) {
	if l.appends {
		return func(ctx context.Context) { sleep(ctx, minRefresh) }
	}
	var seen uint64
	if list, err := l.client.EventsOf(ctx, control.Query{Tail: 1}); err == nil && len(list) > 0 {
		seen = list[0].Seq
	}
	return func(ctx context.Context) {
		due := time.Now().Add(watchEvery)
		sleep(ctx, minRefresh)
		list, err := l.client.EventsOf(ctx, control.Query{After: seen, Wait: max(time.Until(due), time.Millisecond)})
		switch {
		case err != nil: // the next refresh reports the error
			sleep(ctx, time.Until(due))
		case len(list) > 0:
			seen = list[len(list)-1].Seq
		}
	}
}

// sleep blocks for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// options returns the rendering options for the output terminal.
func (l *runner) options() treeview.Options {
	o := treeview.Options{Version: version.Current(), Wide: l.Output.Word == "wide", Width: term.Width(l.Stdout)}
	o.Color = term.IsTerminal(l.Stdout) && os.Getenv("NO_COLOR") == "" && !*l.plain
	return o
}

// healthStatus returns the silent error that sets the exit status for h, or nil if h is healthy.
func healthStatus(h control.Health) error {
	switch h {
	case control.Failed:
		return exit.Silent(exit.CodeFailed)
	case control.Degraded:
		return exit.Silent(exit.CodeDegraded)
	case control.Healthy:
	}
	return nil
}

// node finds a node of a tree by its id.
func node(root *supervisor.Node, id string) (*supervisor.Node, error) {
	if n := treequery.Find(root, id); n != nil {
		return n, nil
	}
	return nil, noNode(root, id)
}

// noNode returns the usage error for an unknown node id, with up to five similar ids as suggestions.
func noNode(root *supervisor.Node, id string) error {
	var near []string
	for _, n := range treequery.Flat(root) {
		if (strings.Contains(n.ID, id) || levenshtein.Distance(n.ID, id, nil) <= 2) && len(near) < 5 {
			near = append(near, n.ID)
		}
	}
	hint := "magne-actors ps lists the nodes"
	if id != "" && len(near) > 0 {
		hint = "did you mean " + strings.Join(near, ", ") + "?"
	}
	return exit.UsageError(errors.New("no node has the id "+display.Printable(id)), "%s", hint)
}
