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
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// publishing has one connection do.
func publishing(d amqp.Dialer) amqp.Dialer {
	d.ConnectionName, d.OneConnection = "magne-actors publish", true
	return d
}

// open connects to the broker, and with --spool opens the spool: then there is no session
// where the broker is away.
func (t *target) open(ctx context.Context, e *term.Env, f *publishFlags) (broker.Session, error) {
	var o spool.Options
	var err error
	if f.spool {
		if o, err = spoolDir(f.spoolDir, t.file); err != nil {
			return nil, err
		}
	}
	session, err := dialWithin(ctx, t.dialer, t.timeout)
	switch {
	case err != nil && (!f.spool || !errors.Is(err, broker.ErrUnreachable)):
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

// whoFlushes says what publishes the messages of the spool that was used. `run` knows
// that of its configuration only.
func (f *publishFlags) whoFlushes(file *config.File) string {
	switch {
	case f.spoolDir == "", file != nil && f.spoolDir == file.Broker.Spool.Dir:
		return "`magne-actors run` or `magne-actors publish --flush` publishes them"
	default:
		return fmt.Sprintf("`magne-actors publish --flush --spool-dir %s` publishes them, and `magne-actors run` if that is its broker.spool.dir", display.ShellWord(f.spoolDir))
	}
}

// spoolDir is where --spool and --flush find the spool.
func spoolDir(flag string, f *config.File) (spool.Options, error) {
	o := spool.Options{Dir: flag}
	if f != nil {
		o.MaxBytes = int64(f.Broker.Spool.MaxBytes)
		if o.Dir == "" {
			o.Dir = f.Broker.Spool.Dir
		}
	}
	if o.Dir == "" {
		return o, exit.UsageError(errors.New("there is no spool"), "broker.spool.dir in the configuration names its directory, or --spool-dir does")
	}
	return o, nil
}

// openSpool opens a spool for a command.
func openSpool(o spool.Options) (*spool.Spool, error) {
	s, err := spool.Open(o)
	if err != nil {
		return nil, exit.Failed(exit.CodeError, err, "broker.spool.dir or --spool-dir names the directory; is it yours?")
	}
	return s, nil
}

// watchBlocks says on out when the broker begins to block publishers, and when it
// stops. The function that it returns ends it, and hears whether all was published: then
// the broker has stopped.
func watchBlocks(session broker.Session, out io.Writer, patience time.Duration) (stop func(published bool)) {
	if session == nil {
		return func(bool) {}
	}
	const every = 200 * time.Millisecond
	ended, over := make(chan struct{}), make(chan struct{})
	said := false
	again := func() { fmt.Fprintln(out, "the broker takes messages again") }
	// Goroutines: watches for a broker that blocks; the function that started it waits for
	// its end.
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
