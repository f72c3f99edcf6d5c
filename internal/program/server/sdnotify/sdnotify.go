package sdnotify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

const (
	tick        = time.Second
	startupTick = 100 * time.Millisecond // the tick interval until the service is ready
	// extension is the extra shutdown time requested from systemd on each tick.
	extension = 15 * time.Second
	// extendAlive is the time limit for Alive. A short watchdog interval lowers it.
	extendAlive = 5 * time.Second
)

// Options configure a Notifier. Up and Alive are required.
type Options struct {
	Up     func() bool                     // reports whether startup is complete; polled until it returns true
	Alive  func(ctx context.Context) error // returns nil once the runtime has made progress; otherwise blocks until ctx ends
	Status func() string                   // returns one line for `systemctl status`; may be nil
	Logger *slog.Logger                    // may be nil

	// Ended is the error of Alive once the runtime has stopped. It is normal at the end of a shutdown, and is
	// then not logged. It may be nil.
	Ended error

	// Send sends one message, made of lines such as "READY=1", and reports whether there is a socket
	// to send to. By default it uses the socket in NOTIFY_SOCKET.
	Send func(state string) (bool, error)
	// Watchdog is how long systemd waits for WATCHDOG=1. The default comes from WATCHDOG_USEC. A
	// negative value disables the watchdog.
	Watchdog time.Duration
}

// Notifier reports the state of one service to systemd. Create it with New.
type Notifier struct {
	o        Options
	enabled  bool
	requests chan request // Reloading and Stopping send, Run receives; never closed
	sent     sentState    // used only by Run
}

// sentState records what has been sent to systemd.
type sentState struct {
	ready, stopping bool
	status          string
	watchdog        time.Time // when WATCHDOG=1 was last sent
	aliveFailed     bool      // whether the last call to Alive failed
	sendFailed      bool      // whether the last message could not be sent
}

// request asks Run to send a message to systemd.
type request struct {
	state    string
	stopping bool
}

// New returns a Notifier. It reads NOTIFY_SOCKET, WATCHDOG_USEC and WATCHDOG_PID from the
// environment, unless Options override them. Nothing is sent until Run is called.
func New(o Options) *Notifier {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	n := &Notifier{o: o, requests: make(chan request, 16)}
	n.enabled = o.Send != nil || os.Getenv("NOTIFY_SOCKET") != ""
	if o.Send == nil {
		n.o.Send = func(state string) (bool, error) { return daemon.SdNotify(false, state) }
	}
	if o.Watchdog == 0 {
		var err error
		if n.o.Watchdog, err = daemon.SdWatchdogEnabled(false); err != nil {
			o.Logger.Warn("no watchdog: systemd's WATCHDOG_USEC is invalid", "err", err)
		}
	}
	return n
}

// Enabled reports whether there is a service manager to notify.
func (n *Notifier) Enabled() bool { return n.enabled }

// Watchdog returns systemd's watchdog timeout, or 0 if there is no watchdog.
func (n *Notifier) Watchdog() time.Duration { return max(n.o.Watchdog, 0) }

// Reloading reports that a reload has begun. Call done when the reload has ended, even if it failed.
// It does not block.
func (n *Notifier) Reloading() (done func()) {
	n.enqueue(request{state: reloading()})
	return func() { n.enqueue(request{state: daemon.SdNotifyReady}) }
}

// Stopping reports that the shutdown has begun. It does not block.
func (n *Notifier) Stopping() { n.enqueue(request{state: daemon.SdNotifyStopping, stopping: true}) }

func (n *Notifier) enqueue(o request) {
	if !n.enabled {
		return
	}
	select {
	case n.requests <- o:
	default: // the buffer is full because Run is not running, so drop the message
	}
}

// reloading returns the message for a reload that begins now. systemd uses MONOTONIC_USEC to
// distinguish it from earlier reloads.
func reloading() string {
	state := daemon.SdNotifyReloading
	if usec, ok := monotonic(); ok {
		state += "\nMONOTONIC_USEC=" + strconv.FormatInt(usec, 10)
	}
	return state
}

// Run sends notifications until ctx ends, and then returns nil. It may be called again after it has
// returned, but not concurrently.
func (n *Notifier) Run(ctx context.Context) error {
	if !n.enabled {
		<-ctx.Done()
		return nil
	}
	ticks := time.NewTicker(startupTick)
	defer ticks.Stop()
	for calm := false; ; {
		if !calm && (n.sent.ready || n.sent.stopping) {
			calm = true
			ticks.Reset(tick)
		}
		select {
		case <-ctx.Done():
			return nil
		case o := <-n.requests:
			n.handle(o)
		case <-ticks.C:
			n.tick(ctx)
		}
	}
}

func (n *Notifier) handle(o request) {
	switch {
	case o.stopping:
		n.sent.stopping = true
		n.send(o.state)
	case n.sent.stopping: // reload messages no longer matter during a shutdown
	case o.state == daemon.SdNotifyReady && !n.sent.ready: // startup is not complete yet; tick will send READY=1
	default:
		n.send(o.state)
	}
}

// tick sends the changes since the last tick, and any keep-alive messages that are due.
func (n *Notifier) tick(ctx context.Context) {
	var lines []string
	if !n.sent.ready && !n.sent.stopping && n.o.Up() {
		n.sent.ready = true
		lines = append(lines, daemon.SdNotifyReady)
	}
	if n.o.Status != nil {
		// In the notify protocol, a newline would start a new variable.
		if status := strings.ReplaceAll(n.o.Status(), "\n", " "); status != n.sent.status {
			n.sent.status = status
			lines = append(lines, "STATUS="+status)
		}
	}
	lines = append(lines, n.keepAlives(ctx)...)
	if len(lines) > 0 {
		n.send(strings.Join(lines, "\n"))
	}
}

// keepAlives returns the WATCHDOG and EXTEND_TIMEOUT_USEC lines that are due, but only if Alive
// succeeds.
func (n *Notifier) keepAlives(ctx context.Context) []string {
	watched := n.o.Watchdog > 0
	due := watched && time.Since(n.sent.watchdog) >= n.o.Watchdog/3
	if !due && !n.sent.stopping {
		return nil
	}
	limit := extendAlive
	if watched {
		limit = min(limit, n.o.Watchdog/3)
	}
	if err := n.alive(ctx, limit); err != nil {
		finished := n.sent.stopping && errors.Is(err, n.o.Ended)
		if ctx.Err() == nil && !finished && !n.sent.aliveFailed {
			n.o.Logger.Error("not sending keep-alive messages to systemd: the runtime is not making progress", "err", err, "watchdog", n.Watchdog())
		}
		n.sent.aliveFailed = true
		return nil
	}
	n.sent.aliveFailed = false
	var lines []string
	if due {
		n.sent.watchdog = time.Now()
		lines = append(lines, daemon.SdNotifyWatchdog)
	}
	if n.sent.stopping {
		lines = append(lines, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", extension.Microseconds()))
	}
	return lines
}

func (n *Notifier) alive(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer in %v", limit))
	defer cancel()
	return n.o.Alive(ctx)
}

// send sends one message. It logs only the first of consecutive failures; systemd reacts to missing
// messages by itself.
func (n *Notifier) send(state string) {
	_, err := n.o.Send(state)
	if err != nil && !n.sent.sendFailed {
		n.o.Logger.Warn("cannot notify systemd", "state", state, "err", err)
	}
	n.sent.sendFailed = err != nil
}
