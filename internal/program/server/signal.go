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

// Signals collects the signals that this process receives. Collection begins early, so that a signal
// during startup causes an orderly shutdown instead of killing the process.
type Signals struct {
	got     chan os.Signal
	watched bool // the process has a terminal, and shuts down when that is closed
}

// CatchHangups starts to collect SIGHUP, for the time in which a program loads. Run reloads if one has arrived.
func CatchHangups() Signals {
	s := Signals{got: make(chan os.Signal, 8)}
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, the program that loads must ignore it too
		s.watched = hasTerminal()
		signal.Notify(s.got, syscall.SIGHUP)
	}
	return s
}

// CatchAll starts to collect all signals that Run will handle.
func (in Signals) CatchAll() {
	signal.Notify(in.got, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP)
}

// stopRequest is handled like a first SIGTERM, but never forces a shutdown.
type stopRequest struct{}

func (stopRequest) String() string { return "stop" }
func (stopRequest) Signal()        {}

// stop starts a graceful shutdown, unless one has begun.
func (in Signals) stop() { in.add(stopRequest{}) }

func (in Signals) add(sig os.Signal) {
	select {
	case in.got <- sig:
	default: // the buffer is already full of signals
	}
}

// interrupts runs a slow step of the start, and reports whether a signal has asked for a shutdown meanwhile. That
// ends the context of step. A request to reload is kept for until.
func (in Signals) interrupts(ctx context.Context, log *slog.Logger, step func(context.Context)) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	// Goroutines: runs the step; interrupts waits for it.
	go func() {
		defer close(done)
		step(ctx)
	}()
	reload := false
	for {
		select {
		case sig := <-in.got:
			if sig == syscall.SIGHUP && (!in.watched || hasTerminal()) {
				reload = true
				continue
			}
			log.Info("stopping before any pool has started", "signal", sig.String())
			cancel()
			<-done
			return true
		case <-done:
			if reload {
				in.add(syscall.SIGHUP)
			}
			return false
		}
	}
}

// signalled holds the actions that signals trigger.
type signalled struct {
	run      func(ctx context.Context) error // blocks; the end of ctx starts a graceful shutdown
	abort    func(sig os.Signal)             // starts a forced shutdown
	tree     func() *supervisor.Node
	reloads  *reloader
	watch    func(ctx context.Context) // starts to watch source files until the shutdown begins; may be nil
	stopping func()                    // called when the shutdown begins
	log      *slog.Logger
	dump     io.Writer // receives the dump after SIGQUIT

	hangup chan<- struct{} // if not nil, SIGHUP is sent here instead of causing a reload; it has room for one

	softShutdown time.Duration // if not 0, how long running tasks may continue after the first SIGQUIT
	celery       bool          // a pool runs a Celery application, for which SIGTERM never forces a shutdown
}

// exitTime is how long signals are ignored while the process closes its broker and job store, flushes its
// traces and log, and exits. After that time a signal kills the process, because one of these steps may hang.
const exitTime = 5 * time.Second

// until runs s and handles signals until it has ended. Signals are then ignored for exitTime.
func (in Signals) until(ctx context.Context, s signalled) error {
	life, over := context.WithCancel(context.WithoutCancel(ctx))
	defer over()
	s.reloads.start(life)
	ctx, warm := context.WithCancel(ctx)
	defer warm()
	defer context.AfterFunc(ctx, s.stopping)()
	if s.watch != nil {
		s.watch(ctx)
	}
	ended := make(chan struct{})
	answered := make(chan struct{})
	// Goroutines: handles the signals; ends with the System.
	go func() {
		defer close(answered)
		last := lastSignal{window: duplicateWindow(os.Getenv)}
		for {
			select {
			case sig := <-in.got:
				if sig == (stopRequest{}) {
					onStopRequest(ctx, s, warm)
					continue
				}
				if last.repeats(sig, time.Now()) {
					continue
				}
				if sig == syscall.SIGHUP && in.watched && !hasTerminal() {
					sig = syscall.SIGTERM // the terminal was closed, so this is not a request to reload
				}
				onSignal(ctx, sig, s, warm)
			case <-ended:
				return
			}
		}
	}()
	err := s.run(ctx)
	time.AfterFunc(exitTime, func() { signal.Stop(in.got) })
	close(ended)
	<-answered // it may be writing a dump
	return err
}

// hasTerminal reports whether this process has a controlling terminal that is still open.
func hasTerminal() bool {
	f, err := os.Open("/dev/tty")
	if err == nil {
		_ = f.Close()
	}
	return err == nil
}

// lastSignal is the most recent signal and the time at which it arrived.
type lastSignal struct {
	os.Signal
	at     time.Time
	window time.Duration // the same signal within this time is a duplicate
}

// duplicateWindow returns how soon after a signal the same signal counts as a duplicate. Under npm
// the window is longer: Ctrl-C reaches this process from the terminal, and again when npm forwards it.
func duplicateWindow(getenv func(string) string) time.Duration {
	if getenv("npm_lifecycle_event") != "" {
		return 500 * time.Millisecond
	}
	return 10 * time.Millisecond
}

// repeats reports whether sig is a duplicate of the previous signal: timeout(1) sends each signal
// twice, to the process and to its group. SIGHUP is never treated as a duplicate.
func (l *lastSignal) repeats(sig os.Signal, now time.Time) bool {
	if l.Signal == sig && sig != syscall.SIGHUP && now.Sub(l.at) < l.window {
		return true
	}
	l.Signal = sig
	l.at = now
	return false
}

func onStopRequest(ctx context.Context, s signalled, warm func()) {
	if ctx.Err() == nil {
		s.log.Info("starting a graceful shutdown on request; send SIGINT to force it")
		warm()
	}
}

// onSignal handles one signal.
func onSignal(ctx context.Context, sig os.Signal, s signalled, warm func()) {
	switch {
	case sig == syscall.SIGHUP && s.hangup != nil:
		select {
		case s.hangup <- struct{}{}:
		default: // a request is already waiting
		}
	case sig == syscall.SIGHUP:
		s.log.Info("reloading", "signal", sig.String())
		s.reloads.signal()
	case sig == syscall.SIGQUIT && s.softShutdown > 0 && ctx.Err() == nil:
		s.log.Info("starting a soft shutdown; send the signal again to force it", "signal", sig.String(), "shutdown", s.softShutdown)
		warm()
		time.AfterFunc(s.softShutdown, func() { s.abort(sig) })
	case sig == syscall.SIGQUIT:
		s.log.Warn("starting a forced shutdown and writing a dump", "signal", sig.String())
		dump := dumpOf(s.tree())
		s.abort(sig)
		_, _ = dump.WriteTo(s.dump)
	case ctx.Err() != nil && sig == syscall.SIGTERM && isReplica():
		// A replica gets SIGTERM from its parent, and again if the whole process group is signalled.
	case ctx.Err() != nil && sig == syscall.SIGTERM && s.celery:
		s.log.Info("the graceful shutdown continues; send SIGINT or SIGQUIT to force it", "signal", sig.String())
	case ctx.Err() != nil:
		s.log.Warn("starting a forced shutdown", "signal", sig.String())
		s.abort(sig)
	case sig == syscall.SIGTERM && s.celery:
		s.log.Info("starting a graceful shutdown; send SIGINT or SIGQUIT to force it", "signal", sig.String())
		warm()
	default:
		s.log.Info("starting a graceful shutdown; send the signal again to force it", "signal", sig.String())
		warm()
	}
}

// dumpOf returns the supervision tree and the stacks of all goroutines.
func dumpOf(tree *supervisor.Node) *bytes.Buffer {
	text := new(bytes.Buffer)
	_ = display.WriteJSON(text, tree, "  ") // writing to memory cannot fail
	_ = pprof.Lookup("goroutine").WriteTo(text, 2)
	return text
}
