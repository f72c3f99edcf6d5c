package runcmd

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/server"
)

func NewBrokerCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "broker",
		Short: "Run the embedded broker alone",
		Long: "broker runs the broker that is embedded in run as a program of its own, for several instances on one\n" +
			"machine or for publishers that must not wait for run. It speaks AMQP 0-9-1; `magne-actors run` uses it\n" +
			"with broker.url: amqp://guest:guest@127.0.0.1:5672/. Users, TLS and limits are those of broker.embedded\n" +
			"in the configuration that -c names. It is one process on one machine: beyond that use RabbitMQ.\n\n" +
			"Signals: TERM or INT closes the connections, writes everything to the disk and ends with exit status 0.",
		Example: "  magne-actors broker --listen 127.0.0.1:5672 --dir ./magne-data\n  magne-actors broker -c magne.yaml",
		Args:    term.NoSuchCommand,
	}
	f := addBrokerFlags(cmd)
	level := addLogLevel(cmd)
	cmd.RunE = logging(e, level, func(ctx context.Context, log *slog.Logger) error { return runBroker(ctx, e, f, log) })
	cmd.AddCommand(newBrokerStatusCmd(e), newBrokerFsckCmd(e), newBrokerHashCmd(e))
	return cmd
}

// brokerFlags are the flags of broker. Those that are not given are as the
// configuration has them.
type brokerFlags struct {
	file, listen, dir, socket string
	fsync                     time.Duration
	given                     func(flag string) bool
	environ                   []string // that counts, with the flags
}

func addBrokerFlags(cmd *cobra.Command) *brokerFlags {
	f := &brokerFlags{given: cmd.Flags().Changed}
	fs := cmd.Flags()
	fs.StringVarP(&f.file, "config", "c", "", "configuration `file` whose broker.embedded counts (default: none)")
	fs.StringVar(&f.listen, "listen", "127.0.0.1:5672", "`address` to listen at")
	fs.StringVar(&f.dir, "dir", "./magne-data", "`directory` of its queues and messages")
	fs.DurationVar(&f.fsync, "fsync", 0, "how long a confirmed message may wait for the disk; 0 confirms after that")
	fs.StringVar(&f.socket, "socket", "", "control socket (default: broker.sock in the directory)")
	return f
}

// variables are the flags as the environment variables of their keys: these are
// read and checked already, and win over the file.
func (f *brokerFlags) variables() map[string]string {
	all := map[string]string{"listen": f.listen, "dir": f.dir, "fsync": f.fsync.String()}
	given := map[string]string{}
	for flag, value := range all {
		if f.given(flag) {
			given[flag] = value
		}
	}
	return given
}

const brokerVariables = "MAGNE_BROKER_EMBEDDED_"

// load reads the configuration of the broker; its errors name flags where those
// are what is wrong.
func (f *brokerFlags) load(e *term.Env) (*config.File, error) {
	var environ []string
	for _, kv := range os.Environ() {
		if f.file != "" || strings.HasPrefix(kv, brokerVariables) {
			environ = append(environ, kv)
		}
	}
	for flag, value := range f.variables() {
		environ = append(environ, brokerVariables+strings.ToUpper(flag)+"="+value)
	}
	f.environ = environ
	file, err := f.parse(e, environ)
	list, ok := errors.AsType[config.Errors](err)
	for _, each := range list {
		if flag := strings.ToLower(strings.TrimPrefix(each.Source, brokerVariables)); ok && each.Line == 0 && f.variables()[flag] != "" {
			each.Source = "--" + flag
		}
	}
	if err != nil {
		return nil, exit.UsageError(err, "`magne-actors init -` shows every key")
	}
	return file, nil
}

func (f *brokerFlags) parse(e *term.Env, environ []string) (*config.File, error) {
	switch f.file {
	case "":
		return config.ParseBroker(strings.NewReader("version: 1"), "defaults", environ)
	case "-":
		return config.ParseBroker(e.Stdin, display.FileName(f.file), environ)
	}
	in, err := os.Open(f.file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }()
	return config.ParseBroker(in, f.file, environ)
}

// runBroker runs the broker until it is told to stop.
func runBroker(ctx context.Context, e *term.Env, f *brokerFlags, log *slog.Logger) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	defer context.AfterFunc(ctx, stop)() // a second signal ends it at once: the log bears that
	stdin, err := connect.Stdin(e, f.file)
	if err != nil {
		return err
	}
	file, err := f.load(e)
	if err != nil {
		return err
	}
	connect.Warn(e, file)
	socket := cmp.Or(f.socket, connect.SoloSocket(file.Broker.Embedded.Dir))
	return server.RunBroker(ctx, file, socket, connect.Told(f.file, stdin, f.environ, true), log)
}
