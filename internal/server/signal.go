package server

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Signals are those that this process gets, from its start on: one that comes while there is
// nothing to stop yet must not end it as a stranger.
type Signals struct {
	got     chan os.Signal
	watched bool // whoever started it looks at a terminal, whose end is that of the instance
}

// CatchSignals starts to collect the signals that Run will handle.
func CatchSignals() Signals {
	s := Signals{got: make(chan os.Signal, 8), watched: !signal.Ignored(syscall.SIGHUP) && hasTerminal()} // nohup has it ignored
	signal.Notify(s.got, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP)
	return s
}

// stop does what TERM does.
func (in Signals) stop() {
	select {
	case in.got <- syscall.SIGTERM:
	default: // as many wait as anybody could send
	}
}

// signalled is what runs, as signals see it.
type signalled struct {
	run      func(ctx context.Context) error // blocks; the end of ctx is a warm stop
	abort    func(sig os.Signal)             // a cold one
	tree     func() *supervisor.Node
	reloads  *reloader
	stopping func() // told when the stop begins
	log      *slog.Logger
	dump     io.Writer // for what QUIT asks for
}

// until runs s, and stops it as the signals say.
func (in Signals) until(ctx context.Context, s signalled) error {
	life, over := context.WithCancel(context.WithoutCancel(ctx))
	defer over()
	s.reloads.start(life)
	ctx, warm := context.WithCancel(ctx)
	defer warm()
	defer context.AfterFunc(ctx, s.stopping)()
	ended, answered := make(chan struct{}), make(chan struct{})
	// Goroutines: answers the signals; ends when the System has.
	go func() {
		defer close(answered)
		var last lastSignal
		for {
			select {
			case sig := <-in.got:
				if last.repeats(sig, time.Now()) {
					continue
				}
				if sig == syscall.SIGHUP && in.watched && !hasTerminal() {
					sig = syscall.SIGTERM // the window was closed: nobody has asked for a reload
				}
				onSignal(ctx, sig, s, warm)
			case <-ended:
				return
			}
		}
	}()
	err := s.run(ctx)
	signal.Stop(in.got)
	close(ended)
	<-answered // it may be writing a dump
	return err
}

// hasTerminal reports whether this process belongs to a terminal that is open.
func hasTerminal() bool {
	f, err := os.Open("/dev/tty")
	if err == nil {
		_ = f.Close()
	}
	return err == nil
}

// lastSignal is the latest one, and when it came.
type lastSignal struct {
	os.Signal
	at time.Time
}

// repeats reports whether sig is only the echo of the one before it: timeout(1) sends each
// signal twice, to the process and to its group. A reload may well be asked for again.
func (l *lastSignal) repeats(sig os.Signal, now time.Time) bool {
	if l.Signal == sig && sig != syscall.SIGHUP && now.Sub(l.at) < 10*time.Millisecond {
		return true
	}
	l.Signal, l.at = sig, now
	return false
}

// onSignal does what the signal asks for.
func onSignal(ctx context.Context, sig os.Signal, s signalled, warm func()) {
	switch {
	case sig == syscall.SIGHUP:
		s.log.Info("reloading", "signal", sig.String())
		s.reloads.signal()
	case sig == syscall.SIGQUIT:
		s.log.Warn("stopping cold with a dump", "signal", sig.String())
		dump := dumpOf(s.tree())
		s.abort(sig)
		_, _ = dump.WriteTo(s.dump)
	case ctx.Err() != nil && sig == syscall.SIGTERM && isCopy():
		// whoever ends a whole group of processes sends it a second one
	case ctx.Err() != nil:
		s.log.Warn("stopping cold", "signal", sig.String())
		s.abort(sig)
	default:
		s.log.Info("stopping warm, the same signal again stops cold", "signal", sig.String())
		warm()
	}
}

// dumpOf is the tree and the stacks of all goroutines.
func dumpOf(tree *supervisor.Node) *bytes.Buffer {
	text := new(bytes.Buffer)
	_ = display.WriteJSON(text, tree, "  ")        // into memory
	_ = pprof.Lookup("goroutine").WriteTo(text, 2) // this, too
	return text
}
