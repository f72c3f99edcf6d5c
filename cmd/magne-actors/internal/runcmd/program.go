package runcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/server"
	"github.com/magne-actors/magne-actors/internal/program/server/framework"
	"github.com/magne-actors/magne-actors/internal/program/server/web"
)

// programArgs validates the arguments of run.
func programArgs(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0 && cmd.Flags().Changed("print"):
		return errors.New("--print needs a program, such as tasks:worker or worker.js")
	case len(args) == 0:
		return nil
	case strings.HasSuffix(args[0], ".yaml") || strings.HasSuffix(args[0], ".yml"):
		return connect.NoFile(cmd, args)
	case !framework.IsProgram(args[0]):
		return fmt.Errorf("%w, and a program is named like tasks:worker or worker.js", connect.NoFile(cmd, args))
	case cmd.Flags().Changed("config"):
		return errors.New("a program cannot be combined with -c: name it in the process.command of a pool instead")
	}
	return nil
}

// program derives a configuration from a worker program.
type program struct {
	env     *term.Env
	command []string
	web     string                 // the address of the web UI
	text    atomic.Pointer[[]byte] // the latest configuration, which other commands ask for
}

// runProgram runs the worker program that args name, or only prints its configuration.
func runProgram(ctx context.Context, e *term.Env, args []string, onlyPrint bool, o server.Options) (err error) {
	p := &program{env: e, web: web.LocalAddress(web.FirstPort)}
	if p.command, err = framework.CommandOf(ctx, args[0], args[1:]); err != nil {
		return err
	}
	if !onlyPrint {
		if err := checkSurroundings(); err != nil {
			return err
		}
		address, release := web.ReserveAddress(ctx, web.FirstPort)
		defer release()
		p.web = address
	}
	text, err := p.derive(ctx)
	if err != nil {
		return err
	}
	if onlyPrint {
		return printDocument(e, string(text))
	}
	e.Stdin = bytes.NewReader(text)
	o.File = "-"
	o.Derive = func() (*config.File, error) {
		text, err := p.derive(ctx)
		if err != nil {
			return nil, err
		}
		return config.Parse(bytes.NewReader(text), display.FileName("-"), os.Environ())
	}
	o.Source = func() (*control.Configuration, error) {
		return connect.ConfigProvider("-", *p.text.Load(), os.Environ(), false)()
	}
	return runInstance(ctx, e, o)
}

// derive loads the program and returns its configuration.
func (p *program) derive(ctx context.Context) ([]byte, error) {
	described, err := framework.Describe(ctx, p.env.Stderr, p.command)
	if err != nil {
		return nil, err
	}
	if described.OtherBroker != "" {
		fmt.Fprintf(p.env.Stderr, "the program's Jobs sends to %s, which is not the broker that run consumes from: "+
			"remove the URL from Jobs, and set MAGNE_BROKER_URL to use RabbitMQ (warning)\n", described.OtherBroker)
	}
	text, err := described.Document(p.web)
	if err == nil {
		p.text.Store(&text)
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
			"set it to the database that all instances share, such as postgres://user:password@host/database; sqlite:PATH works on one machine")
	}
	return nil
}
