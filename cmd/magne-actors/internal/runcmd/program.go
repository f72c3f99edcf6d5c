package runcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/server"
	"github.com/magne-actors/magne-actors/internal/program/web"
	"github.com/magne-actors/magne-actors/internal/workerprogram"
	"github.com/magne-actors/magne-actors/supervisor"
)

// programArgs validates the arguments of run.
func programArgs(cmd *cobra.Command, args []string) error {
	given := cmd.Flags().Changed
	switch {
	case given("settings") && given("config"):
		return errors.New("--settings cannot be combined with -c: add it to the key program of a pool instead")
	case len(args) == 0 && given("settings"):
		return nil
	case len(args) == 0 && given("print"):
		return errors.New("--print needs a program, such as tasks:worker or worker.js")
	case len(args) == 0 && given("workers"):
		return errors.New("--workers needs a program, such as tasks:worker: in a configuration file, each pool has its own workers")
	case len(args) == 0:
		return nil
	case strings.HasSuffix(args[0], ".yaml") || strings.HasSuffix(args[0], ".yml"):
		return connect.NoFile(cmd, args)
	case !workerprogram.IsName(args[0]):
		return fmt.Errorf("%w, and a program is named like tasks:worker or worker.js", connect.NoFile(cmd, args))
	case given("config"):
		return errors.New("a program cannot be combined with -c: name it in the key program of a pool instead")
	}
	return nil
}

// Program derives a configuration from the worker program that a command line names.
type Program struct {
	env      *term.Env
	cmd      *cobra.Command
	settings string // of Django
	command  []string
	layout   appconfig.Layout
	latest   atomic.Pointer[derived] // which other commands ask for
}

// derived is the result of loading a program.
type derived struct {
	text     []byte
	queues   map[string]string // by task
	warnings []supervisor.Warning
}

// AddProgram lets a command take a program, with its flags.
func AddProgram(e *term.Env, cmd *cobra.Command) *Program {
	p := &Program{env: e, cmd: cmd}
	cmd.Args = programArgs
	cmd.Flags().IntVar(&p.layout.Workers, "workers", 0, "the `number` of processes for each busy queue of PROGRAM (default: MAGNE_WORKERS, or the CPUs, from 2 to 8)")
	cmd.Flags().StringVar(&p.settings, "settings", "", "Django's settings `module` for PROGRAM (default: DJANGO_SETTINGS_MODULE)")
	return p
}

// Given reports whether the command line names a program.
func (p *Program) Given() bool { return p.cmd.Flags().NArg() > 0 || p.settings != "" }

// Document loads the program and returns its configuration.
func (p *Program) Document(ctx context.Context) ([]byte, error) {
	if err := p.prepare(ctx); err != nil {
		return nil, err
	}
	return p.derive(ctx)
}

// prepare reads the command line and the variables.
func (p *Program) prepare(ctx context.Context) (err error) {
	flags := p.cmd.Flags()
	program := workerprogram.Program{Name: flags.Arg(0), Modules: flags.Args()[min(1, flags.NArg()):], Settings: p.settings}
	p.command, err = program.Command(ctx)
	if mistake, failed := errors.AsType[*workerprogram.Error](err); failed {
		return exit.UsageError(mistake.Err, "%s", mistake.Advice)
	}
	p.layout.Web = web.LocalAddress(web.FirstPort)
	p.layout.Environ = os.Environ()
	p.layout.Outbox = os.Getenv(appconfig.OutboxVariable) != ""
	return p.readWorkers()
}

func (p *Program) readWorkers() error {
	source := "--workers"
	if !p.cmd.Flags().Changed("workers") {
		source = "MAGNE_WORKERS"
		text := strings.TrimSpace(os.Getenv(source))
		if text == "" {
			return nil
		}
		p.layout.Workers, _ = strconv.Atoi(text) // 0 is refused too
	}
	if p.layout.Workers < 1 || p.layout.Workers > actors.MaxProcesses {
		return exit.UsageError(fmt.Errorf("%s is not a number from 1 to %d", source, actors.MaxProcesses), "set it to the number of processes for each queue")
	}
	return nil
}

// print writes the configuration, with the keys that variables set.
func (p *Program) print(ctx context.Context) error {
	text, err := p.Document(ctx)
	if err != nil {
		return err
	}
	f, _ := parse(text, os.Environ()) // the file may be meant for another machine, where it is valid
	if text, err = appconfig.WithOverrides(text, f.Overrides()); err != nil {
		return err
	}
	return printDocument(p.env, string(text))
}

func parse(text []byte, environ []string) (*config.File, error) {
	return config.Parse(bytes.NewReader(text), display.FileName("-"), environ)
}

// run runs the program's instance.
func (p *Program) run(ctx context.Context, o server.Options) error {
	if err := cmp.Or(p.prepare(ctx), checkSurroundings()); err != nil {
		return err
	}
	address, release := web.ReserveAddress(ctx, web.FirstPort)
	defer release()
	p.layout.Web = address
	loading, loaded := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	if f, err := provisionalConfig(); err == nil && !o.Burst { // the real one has that error too
		o.Standby = server.StartStandby(ctx, f, o.Logger)
		defer o.Standby.Close()
	}
	text, err := p.derive(loading)
	interrupted := loading.Err() != nil
	loaded()
	if interrupted {
		return nil
	} else if err != nil {
		return err
	}
	p.env.Stdin = bytes.NewReader(text)
	o.File = "-"
	o.Derive = func() (*config.File, error) { return p.deriveFile(ctx) }
	o.Source = p.configuration
	o.Warnings = func() []supervisor.Warning { return p.latest.Load().warnings }
	return runInstance(ctx, p.env, o)
}

// provisionalConfig returns what is known before the program has loaded: the broker and the job store.
func provisionalConfig() (*config.File, error) {
	environ := slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "MAGNE_POOLS_") || strings.HasPrefix(entry, "MAGNE_OUTBOXES_")
	})
	placeholder := appconfig.Program{Command: []string{"worker"}, Queues: []string{""}}
	text, err := placeholder.Document(&appconfig.Layout{Web: web.LocalAddress(web.FirstPort)})
	if err != nil {
		return nil, err
	}
	return parse(text, environ)
}

func (p *Program) configuration() (*control.Configuration, error) {
	latest := p.latest.Load()
	c, err := connect.ConfigProvider("-", latest.text, os.Environ(), false)()
	if err == nil {
		c.TaskQueues = latest.queues
	}
	return c, err
}

func (p *Program) deriveFile(ctx context.Context) (*config.File, error) {
	text, err := p.derive(ctx)
	if err != nil {
		return nil, err
	}
	return parse(text, os.Environ())
}

// derive loads the program and returns its configuration.
func (p *Program) derive(ctx context.Context) ([]byte, error) {
	described, err := appconfig.Describe(ctx, p.env.Stderr, p.command)
	if err != nil {
		return nil, err
	}
	warnings := described.Warnings(os.Getenv)
	for _, w := range warnings {
		fmt.Fprintln(p.env.Stderr, w.Cause, w.Remedy, "(warning)")
	}
	text, err := described.Document(&p.layout)
	if err == nil {
		p.latest.Store(&derived{text, described.TaskQueues(), warnings})
	}
	return text, err
}

// checkSurroundings refuses a directory or an environment in which a program would not run as expected.
func checkSurroundings() error {
	if _, err := os.Stat(connect.DefaultConfig); err == nil {
		return exit.UsageError(errors.New(connect.DefaultConfig+" would be ignored, although status and the other commands read it"),
			"run `magne-actors run` without a program to use that file, or remove it")
	}
	if os.Getenv("MAGNE_BROKER_URL") != "" && os.Getenv("MAGNE_STORE_URL") == "" {
		return exit.UsageError(errors.New("MAGNE_BROKER_URL is set, but MAGNE_STORE_URL is not"),
			"set it to the database that all instances share, such as postgres://user:password@host/database; "+
				"on one machine, sqlite:magne-data/jobs.db keeps the records that you have")
	}
	return nil
}
