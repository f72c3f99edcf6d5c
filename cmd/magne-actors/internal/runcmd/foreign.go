package runcmd

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/server"
	"github.com/magne-actors/magne-actors/internal/server/framework"
)

// foreign has what the celery and dramatiq commands share.
type foreign struct {
	module string   // our Python adapter for the framework
	app    []string // the adapter's arguments, which name the application
	env    []string // additional environment variables for the adapter
	wishes framework.Wishes
	print  bool
}

// addFlags adds the flags that the framework's own command does not have.
func (f *foreign) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.wishes.Embedded, "embedded", false, "use the embedded broker, whatever the application says")
	cmd.Flags().BoolVar(&f.print, "print", false, "print the equivalent magne.yaml and exit")
}

// run derives a configuration from the application's settings and runs it.
func (f *foreign) run(ctx context.Context, e *term.Env, log *slog.Logger) error {
	f.wishes.Listen = os.Getenv("MAGNE_BROKER_EMBEDDED_LISTEN")
	app, err := framework.Ask(ctx, e.Stderr, f.env, f.module, f.app...)
	if err != nil {
		return err
	}
	text, err := framework.Document(app, f.wishes)
	if err != nil {
		return exit.UsageError(err, "--print shows the configuration")
	}
	for _, warning := range framework.Warnings(app, f.wishes) {
		fmt.Fprintln(e.Stderr, warning, "(warning)")
	}
	if f.print {
		return printDocument(e, string(text))
	}
	e.Stdin = bytes.NewReader(text)
	return runInstance(ctx, e, server.Options{File: "-", Logger: log, App: app})
}

// printDocument masks passwords on a terminal. A file or a pipe gets them, because the output must
// work as a configuration.
func printDocument(e *term.Env, text string) error {
	if masked := framework.MaskPasswords(text); masked != text && term.IsTerminal(e.Stdout) {
		text = masked
		fmt.Fprintln(e.Stderr, "passwords are masked on a terminal: redirect the output to get a working file, as in --print >magne.yaml")
	}
	return e.Print(map[string]string{"content": text}, text)
}

// idle accepts and ignores flags of the framework's command that ask for what magne-actors does
// anyway, so existing command lines keep working.
func idle(fs *pflag.FlagSet, names ...string) {
	for _, name := range names {
		fs.Bool(name, false, "")
		_ = fs.MarkHidden(name) // the flag was just defined
	}
}

// refuse rejects flags of the framework's command, with advice on what to do instead. A key of flags
// is "name" or "name,shorthand".
func refuse(cmd *cobra.Command, flags map[string]string) {
	fs, args, instead := cmd.Flags(), cmd.Args, map[string]string{}
	for names, do := range flags {
		name, short, _ := strings.Cut(names, ",")
		fs.StringP(name, short, "", "")
		fs.Lookup(name).NoOptDefVal, fs.Lookup(name).Hidden, instead[name] = "given", true, do
	}
	cmd.Args = func(cmd *cobra.Command, words []string) (err error) { // check this first, because the flag's value may look like an argument
		fs.Visit(func(f *pflag.Flag) {
			if do := instead[f.Name]; do != "" {
				err = fmt.Errorf("there is no --%s here: %s", f.Name, do)
			}
		})
		if err != nil {
			return err
		}
		return args(cmd, words)
	}
}
