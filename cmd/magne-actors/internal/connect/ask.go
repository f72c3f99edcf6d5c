package connect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/display"
)

// asks reports whether a running instance is to say where its broker is: when a socket is
// named and no configuration, or when there is none in reach.
func (f *BrokerFlags) asks() bool {
	if !f.mayAsk || f.URL != "" || f.given("config") {
		return false
	}
	_, err := os.Stat(f.File)
	return f.Socket != "" || errors.Is(err, fs.ErrNotExist)
}

// ask reads the configuration that an instance runs by. Its secrets stay in memory.
func (f *BrokerFlags) ask(ctx context.Context, e *term.Env) (*config.File, error) {
	socket := cmp.Or(f.Socket, usualSocket())
	c, err := control.Client{Socket: socket}.Configuration(ctx)
	switch there := !errors.Is(err, control.ErrUnreachable) && !errors.Is(err, control.ErrAddress); {
	case err == nil:
	case f.Socket == "" || there: // nobody to ask, or an instance of an earlier version
		return Read(e, f.File)
	default:
		return nil, NoInstance(err)
	}
	f.Socket, f.only = socket, c.SocketOnly
	for _, kv := range os.Environ() { // who asks may have another user
		if strings.HasPrefix(kv, "MAGNE_BROKER_") {
			c.Environment = append(c.Environment, kv)
		}
	}
	parse := config.Parse
	if c.BrokerOnly {
		parse = config.ParseBroker
	}
	file, err := parse(bytes.NewReader(c.Text), c.File, c.Environment)
	if _, mistakes := errors.AsType[config.Errors](err); mistakes && file != nil && file.Broker.Address() != "" {
		err = nil // such as files that are elsewhere from here: they are the business of the instance
	}
	return file, err
}

// Told is a configuration for those who ask the instance that runs by it: with those of the
// variables that it can use. There need be no file for a broker alone. stdin is what has come
// from there, if the file is -.
func Told(file string, stdin []byte, environ []string, brokerOnly bool) func() (*control.Configuration, error) {
	path, bad := filepath.Abs(display.FileName(file))
	return func() (*control.Configuration, error) {
		text, err := []byte("version: 1"), bad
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
			if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, "MAGNE_") || bytes.Contains(text, []byte("${"+name)) {
				c.Environment = append(c.Environment, kv)
			}
		}
		return c, nil
	}
}
