package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/exit"
)

func NewUICmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Open the web UI of a running instance in the browser",
		Long: "ui opens the web UI, which shows pools, warnings, dead letters, delayed tasks and the fleet, and lets you\n" +
			"change them. It forwards a port on 127.0.0.1 to the instance's control socket until you interrupt it.\n" +
			"The address that it prints gives full access to anybody on this machine, so keep it private. $BROWSER\n" +
			"names the browser. With control.web the instance serves the web UI itself; see docs/page.md.\n\n" +
			"Exit status: 0 interrupted, 1 the port is taken, 3 no instance answers.",
		Example: "  magne-actors ui\n  magne-actors ui --print --port 9700",
		Args:    term.NoArgs,
	}
	instance := connect.AddInstanceFlags(cmd)
	for _, name := range []string{"address", "token-file", "ca-file"} {
		cmd.Flags().Lookup(name).Hidden = true
	}
	quiet := cmd.Flags().Bool("print", false, "print the address without opening a browser")
	port := cmd.Flags().Uint16("port", 0, "the `port`, as for ssh -L (default: a free one)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("address") {
			return exit.UsageError(errors.New("ui needs the control socket of an instance"), "with control.web: true, open that address in the browser instead")
		}
		client, err := instance()
		if err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		return ui(ctx, e, client, *port, !*quiet)
	}
	return cmd
}

func ui(ctx context.Context, e *term.Env, client control.Client, port uint16, open bool) error {
	if _, err := client.Work(ctx); errors.Is(err, control.ErrUnreachable) || errors.Is(err, control.ErrAddress) {
		return connect.NoInstance(err)
	} else if err != nil {
		return exit.Failed(exit.CodeError, fmt.Errorf("this instance has no web UI: %w", err), "it may be an earlier version, a standalone broker, or a Go program that embeds the runtime")
	}
	g := &Gate{Address: fmt.Sprintf("127.0.0.1:%d", port), Token: rand.Text(), ticket: rand.Text()}
	l, err := g.listen(ctx)
	if err != nil {
		return exit.Failed(exit.CodeError, err, "--port names another port; without it, ui picks a free one")
	}
	defer l.Close()
	g.Address = l.Addr().String()
	link := g.URL() + "sign-in?token="
	if err := e.Print(map[string]string{"url": link + g.Token}, link+g.Token+"\n"); err != nil {
		return err
	}
	fmt.Fprintln(e.Stderr, "serving the web UI until you press Ctrl-C")
	if open {
		// Goroutines: waits for the browser; ends with that, or with the process.
		go browse(link+g.ticket, e.Stderr)
	}
	return control.AnswerOn(ctx, l, &http.Server{Handler: g.Before(relay(client))}, slog.New(slog.DiscardHandler))
}

// browse opens a link. Every user of the machine can read a command line, so it is the one that
// works once.
func browse(link string, stderr io.Writer) {
	opener := "xdg-open"
	if runtime.GOOS == "darwin" {
		opener = "open"
	}
	if err := exec.Command(cmp.Or(os.Getenv("BROWSER"), opener), link).Run(); err != nil {
		fmt.Fprintf(stderr, "no browser could be opened (%v): open the address yourself\n", err)
	}
}

// relay has the instance answer. httputil.ReverseProxy would add a tenth of a megabyte to the
// program for what the page does not use.
func relay(client control.Client) http.Handler {
	transport := client.Transport()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		patient(w)
		out := r.Clone(r.Context())
		out.URL.Scheme, out.URL.Host, out.RequestURI = "http", r.Host, ""
		answer, err := transport.RoundTrip(out)
		if err != nil {
			http.Error(w, "The instance does not answer. Is `magne-actors run` running?", http.StatusBadGateway)
			return
		}
		defer answer.Body.Close()
		maps.Copy(w.Header(), answer.Header)
		w.WriteHeader(answer.StatusCode)
		if _, err := io.Copy(w, answer.Body); err != nil {
			panic(http.ErrAbortHandler) // half a file must not look whole
		}
	})
}
