package runcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/server"
	"github.com/magne-actors/magne-actors/internal/redact"
)

// foreign has what the celery and dramatiq commands share.
type foreign struct {
	module string   // our Python adapter for the framework
	app    []string // the adapter's arguments, which name the application
	env    []string // additional environment variables for the adapter
	wishes appconfig.Wishes
	print  bool

	refused appconfig.RefusalErrors     // the flags and variables that keep the worker from starting
	pidFile func(*appconfig.App) string // returns the path of the pid file, or ""
}

// addFlags adds the flags that the framework's own command does not have.
func (f *foreign) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.wishes.Embedded, "embedded", false, "use the embedded broker, whatever the application says")
	cmd.Flags().StringVar(&f.wishes.Store, "store", "", "keep a record of each job in the database at this `URL`, such as sqlite:jobs.db (or set MAGNE_STORE_URL)")
	cmd.Flags().BoolVar(&f.print, "print", false, "print the equivalent magne.yaml and exit")
}

// run derives a configuration from the application's settings and runs it.
func (f *foreign) run(ctx context.Context, e *term.Env, log *slog.Logger) error {
	signals := server.CatchHangups()
	f.wishes.Listen = os.Getenv("MAGNE_BROKER_EMBEDDED_LISTEN")
	f.wishes.Records = f.wishes.Store != "" || os.Getenv("MAGNE_STORE_URL") != ""
	app, err := appconfig.Ask(ctx, e.Stderr, f.env, f.module, f.app...)
	if err = f.refuse(app, err); err != nil {
		return err
	}
	text, err := appconfig.Document(app, f.wishes)
	if err != nil {
		return exit.UsageError(err, "--print shows the configuration")
	}
	for _, warning := range appconfig.Warnings(app, f.wishes) {
		fmt.Fprintln(e.Stderr, warning, "(warning)")
	}
	if f.print {
		return printDocument(e, string(text))
	}
	remove, err := writePIDFile(f.pidFile(app))
	if err != nil {
		return exit.Failed(exit.CodeError, err, "stop the other worker, or name another file that this user may create")
	}
	defer remove()
	e.Stdin = bytes.NewReader(text)
	return runInstance(ctx, e, server.Options{File: "-", Logger: log, App: app, Signals: signals})
}

// refuse returns one error with everything that keeps the worker from starting, or nil. app is nil if
// nothing is known about the application, and failure is the error of an earlier step.
func (f *foreign) refuse(app *appconfig.App, failure error) error {
	all := f.refused
	if app != nil {
		all = append(all, app.Refused(os.Getenv)...)
		if broker, refused := errors.AsType[appconfig.RefusalError](appconfig.CheckBroker(app, f.wishes)); refused {
			all = append(all, broker)
		}
	}
	if len(all) == 0 {
		return failure
	}
	if failure != nil {
		r := appconfig.RefusalError{What: failure.Error(), Do: "correct that too"}
		if status, ok := errors.AsType[*exit.StatusError](failure); ok {
			r.Do = status.Hint
		}
		all = append(all, r)
	}
	return exit.UsageError(all, "docs/reference/framework-options.md lists what magne-actors does about each option")
}

// printDocument masks passwords on a terminal. A file or a pipe gets them, because the output must
// work as a configuration.
func printDocument(e *term.Env, text string) error {
	if masked := redact.Passwords(text); masked != text && term.IsTerminal(e.Stdout) {
		text = masked
		fmt.Fprintln(e.Stderr, "passwords are masked on a terminal: redirect the output to get a working file, as in --print >magne.yaml")
	}
	return e.Print(map[string]string{"content": text}, text)
}
