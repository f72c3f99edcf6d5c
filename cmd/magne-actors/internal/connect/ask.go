package connect

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// asks reports whether to get the configuration from a running instance. That is the case without
// --url and --config, if --socket is given or the default configuration file does not exist.
func (f *BrokerFlags) asks() bool {
	if !f.mayAsk && !f.AskWithoutFile || f.URL != "" || f.given("config") {
		return false
	}
	_, err := os.Stat(f.File)
	return f.mayAsk && f.Socket != "" || errors.Is(err, fs.ErrNotExist)
}

// ask fetches and parses the configuration of a running instance. Its secrets are never written to
// disk.
func (f *BrokerFlags) ask(ctx context.Context, e *term.Env) (*config.File, error) {
	socket := f.Socket
	if socket == "" {
		var err error
		if socket, err = f.usualSocket(ctx, e); err != nil {
			return nil, err
		}
	}
	c, err := control.Client{Socket: socket}.Configuration(ctx)
	switch there := !errors.Is(err, control.ErrUnreachable) && !errors.Is(err, control.ErrAddress); {
	case err == nil:
	case f.Socket == "" || there: // no instance runs, or it does not offer its configuration
		return f.readOrAdvise(e)
	default:
		return nil, NoInstance(err)
	}
	f.asked = true
	f.Socket = socket
	f.only = c.SocketOnly
	f.tunnel = c.TunnelURL
	f.Library = c.Library
	c.Environment = mergeEnvironments(c, os.Environ())
	parse := config.Parse
	if c.BrokerOnly {
		parse = config.ParseBroker
	}
	file, err := parse(bytes.NewReader(c.Text), c.File, c.Environment)
	if _, mistakes := errors.AsType[config.Errors](err); mistakes && file != nil && file.Broker.Address() != "" {
		err = nil // errors such as relative paths that do not resolve here only matter to the instance
	}
	return file, err
}

// QueueOfTask asks the instance that runs q.File for the queue of a task. It returns "" if no instance answers,
// or if the instance does not know the queue.
func (q *Broker) QueueOfTask(ctx context.Context, task string) string {
	return q.inForce(ctx).TaskQueues[task]
}

// MaxBodyOf is like QueueOfTask, for the max_body of a pool. It returns 0 if that is unknown.
func (q *Broker) MaxBodyOf(ctx context.Context, pool string) int {
	return q.inForce(ctx).MaxBodies[pool]
}

// AddOutboxes adds the outboxes that f does not list: those that its instance relays, or else that of
// config.OutboxVariable. Only a running instance knows those of a Django project.
func AddOutboxes(ctx context.Context, f *config.File) {
	if f.RefusesOutboxes() {
		return
	}
	variable := f.OutboxOfVariable().Reveal()
	c := (&Broker{File: f, Flags: new(BrokerFlags)}).inForce(ctx)
	if c.File != "" {
		variable = ""
	}
	f.Outboxes = appconfig.AllOutboxes(f.Outboxes, variable, []map[string]string{c.Outboxes})
}

// inForce returns an empty configuration if no instance answers.
func (q *Broker) inForce(ctx context.Context) *control.Configuration {
	client := control.Client{Socket: q.Flags.Socket}
	var err error
	if client.Socket == "" {
		if client, err = FindInstance(ctx, q.File); err != nil {
			return new(control.Configuration)
		}
	}
	c, err := client.Configuration(ctx)
	if err != nil {
		return new(control.Configuration)
	}
	return c
}

// mergeEnvironments adds the caller's variables to the instance's, because an application may need them to be
// imported. Of those that affect the configuration, it adds only the broker's, which can name another user.
func mergeEnvironments(c *control.Configuration, caller []string) []string {
	var before, after []string // the last value of a name counts
	for _, kv := range caller {
		if strings.HasPrefix(kv, "MAGNE_BROKER_") {
			after = append(after, kv)
		} else if !affects(kv, c.Text) {
			before = append(before, kv)
		}
	}
	return slices.Concat(before, c.Environment, after)
}

// affects reports whether a variable, given as NAME=value, can change the meaning of a configuration.
func affects(kv string, text []byte) bool {
	name, _, _ := strings.Cut(kv, "=")
	return strings.HasPrefix(name, "MAGNE_") || bytes.Contains(text, []byte("${"+name))
}

// usualSocket returns the socket of this directory's instance, or else that of its separate broker.
func (f *BrokerFlags) usualSocket(ctx context.Context, e *term.Env) (string, error) {
	usual, err := usualInstance(ctx, e.Stderr)
	solo := relative(".", SoloSocket(DataDir()))
	noInstance := errors.Is(err, control.ErrOtherInstance) || !exists(usual.Socket)
	if noInstance && f.mayAsk && exists(solo) {
		return solo, nil
	}
	return usual.Socket, err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ReadOrAsk is like Read. If the command has no -c and the default file is missing, it asks the running instance.
func ReadOrAsk(ctx context.Context, e *term.Env, cmd *cobra.Command, file string) (f *config.File, asked bool, err error) {
	flags := &BrokerFlags{File: file, AskWithoutFile: true, given: cmd.Flags().Changed}
	if flags.asks() {
		f, err = flags.ask(ctx, e)
	} else {
		f, err = Read(e, file)
	}
	return f, flags.asked, err
}

// readOrAdvise reads the default file. If that is missing, the error also names --url, unless the command
// needs a whole configuration.
func (f *BrokerFlags) readOrAdvise(e *term.Env) (*config.File, error) {
	file, err := Read(e, f.File)
	if failure, ok := errors.AsType[*exit.StatusError](err); ok && f.mayAsk && errors.Is(err, fs.ErrNotExist) {
		failure.Hint = "run this command in the directory of an instance, or name the broker with --url; to start an instance, " + failure.Hint
		if isStarting() {
			failure.Hint = startingAdvice
		}
	}
	return file, err
}

// ConfigProvider returns the function with which an instance serves its configuration to commands.
// The result includes the environment variables that the configuration can refer to. file may be
// empty for a standalone broker. If file is "-", stdin is the configuration's text.
func ConfigProvider(file string, stdin []byte, environ []string, brokerOnly bool) func() (*control.Configuration, error) {
	path, bad := filepath.Abs(workdir.Code(display.FileName(file)))
	return func() (*control.Configuration, error) {
		text := []byte("version: 1")
		err := bad
		if file == "-" {
			text = stdin
		} else if file != "" && err == nil {
			text, err = os.ReadFile(path)
		}
		if err != nil {
			return nil, err
		}
		c := &control.Configuration{File: path, Text: text, Environment: []string{}, BrokerOnly: brokerOnly}
		for _, kv := range environ {
			if affects(kv, text) {
				c.Environment = append(c.Environment, kv)
			}
		}
		return c, nil
	}
}
