package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// publishDialer configures d to use a single, named connection.
func publishDialer(d amqp.Dialer) amqp.Dialer {
	d.ConnectionName = "magne-actors publish"
	d.OneConnection = true
	return d
}

// open connects to the broker and, with --spool, opens the spool. With --spool, an unreachable broker
// is not an error and the session is nil.
func (t *target) open(ctx context.Context, e *term.Env, f *publishFlags) (broker.Session, error) {
	var o spool.Options
	var err error
	if f.spool {
		if o, err = spoolDir(f.spoolDir, t.file); err != nil {
			return nil, err
		}
	}
	session, err := dialWithin(ctx, t.dialer, t.timeout)
	// A proxy in front of a stopped broker accepts the connection and then closes it.
	isDown := errors.Is(err, broker.ErrUnreachable) || errors.Is(err, io.ErrUnexpectedEOF)
	switch {
	case err != nil && (!f.spool || !isDown):
		return nil, connect.Unreachable(t.file, err)
	case err != nil:
		fmt.Fprintf(e.Stderr, "%v: the messages go into the spool\n", err)
	}
	if f.spool {
		t.spool, err = openSpool(o)
		return session, err
	}
	return session, nil
}

// whoFlushes tells the user which command publishes the spooled messages. `run` only publishes those
// in the spool directory of its configuration.
func (f *publishFlags) whoFlushes(file *config.File) string {
	switch {
	case f.spoolDir == "", file != nil && f.spoolDir == file.Broker.Spool.Dir:
		return "`magne-actors run` or `magne-actors publish --flush` publishes them"
	default:
		return fmt.Sprintf("`magne-actors publish --flush --spool-dir %s` publishes them, and `magne-actors run` if that is its broker.spool.dir", display.ShellWord(f.spoolDir))
	}
}

// spoolDir returns the spool's options from --spool-dir or the configuration.
func spoolDir(flag string, f *config.File) (spool.Options, error) {
	o := spool.Options{Dir: flag}
	if f != nil {
		o.MaxBytes = int64(f.Broker.Spool.MaxBytes)
		if o.Dir == "" {
			o.Dir = f.Broker.Spool.Dir
		}
	}
	if o.Dir == "" {
		return o, exit.UsageError(errors.New("there is no spool"), "set broker.spool.dir in the configuration, or pass --spool-dir")
	}
	return o, nil
}

// openSpool opens a spool and adds advice to any error.
func openSpool(o spool.Options) (*spool.Spool, error) {
	s, err := spool.Open(o)
	if err != nil {
		return nil, exit.Failed(exit.CodeError, err, "broker.spool.dir or --spool-dir names the directory; check its owner and permissions, and its disk")
	}
	return s, nil
}

// watchBlocks reports on out when the broker starts and stops blocking publishers. Call stop to end
// it. If published is true, stop reports that the blocking has ended.
func watchBlocks(session broker.Session, out io.Writer, patience time.Duration) (stop func(published bool)) {
	if session == nil {
		return func(bool) {}
	}
	const every = 200 * time.Millisecond
	ended := make(chan struct{})
	over := make(chan struct{})
	said := false
	again := func() { fmt.Fprintln(out, "the broker accepts messages again") }
	// Goroutines: polls whether the broker blocks publishers; stop ends it and waits for it.
	go func() {
		defer close(over)
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-ended:
				return
			case <-tick.C:
			}
			reason, since := session.Blocked()
			switch blocked := !since.IsZero(); {
			case blocked && !said:
				fmt.Fprintf(out, "the broker blocks publishers (%s): waiting up to %v\n", reason, patience)
				said = true
			case !blocked && said:
				again()
				said = false
			}
		}
	}()
	return func(published bool) {
		close(ended)
		<-over
		if said && published {
			again()
		}
	}
}
