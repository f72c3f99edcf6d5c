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

// foreign is what the commands have in common that take the place of another framework's worker.
type foreign struct {
	module string   // our side of the framework
	app    []string // how it is told the application
	env    []string // and more variables for it
	wishes framework.Wishes
	print  bool
}

// addFlags adds the flags that are ours.
func (f *foreign) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.wishes.Embedded, "embedded", false, "use the embedded broker, whatever the application says")
	cmd.Flags().BoolVar(&f.print, "print", false, "print the magne.yaml that says the same, and run nothing")
}

// run asks the application and runs what it says.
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

// idle adds flags of the other program that ask for what is so in any case: commands that have
// them go on working.
func idle(fs *pflag.FlagSet, names ...string) {
	for _, name := range names {
		fs.Bool(name, false, "")
		_ = fs.MarkHidden(name) // it is there
	}
}

// refuse has flags of the other program say what to do in their place. After a comma is the
// short one.
func refuse(cmd *cobra.Command, flags map[string]string) {
	fs, args, instead := cmd.Flags(), cmd.Args, map[string]string{}
	for names, do := range flags {
		name, short, _ := strings.Cut(names, ",")
		fs.StringP(name, short, "", "")
		fs.Lookup(name).NoOptDefVal, fs.Lookup(name).Hidden, instead[name] = "given", true, do
	}
	cmd.Args = func(cmd *cobra.Command, words []string) (err error) { // the flag's value may be among the words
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
