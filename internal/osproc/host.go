//go:build unix

package osproc

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Host starts processes and is their parent.
type Host struct {
	opts     Options
	log      *slog.Logger
	id       string // random prefix of the scope marker of every process; see markName
	null     *os.File
	requests chan request
	sigchld  chan os.Signal // nil on systems where init reaps the orphans
	stop     chan struct{}  // closed by Close when no process is left
	stopped  chan struct{}  // closed by the spawner when it has ended

	mu     sync.Mutex // held from a fork until the process has been added to procs
	procs  map[int]*Proc
	count  atomic.Uint64 // number of scope markers issued
	closed bool
	guard  *guard // nil if there is no guard process

	warned sync.Map // the keys are the warnings that warnOnce has logged

	procTracker // platform-specific state for finding descendants
}

type request struct {
	spec     *Spec
	template *template      // the template that the process should become, or nil
	reply    chan<- started // buffered
}

type started struct {
	proc *Proc
	err  error
}

// New returns a Host, which runs until Close is called. A program needs only one.
func New(o Options) (*Host, error) {
	id := make([]byte, 8)
	_, _ = rand.Read(id) // never fails
	h := &Host{
		opts: o, log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), id: hex.EncodeToString(id),
		requests: make(chan request), stop: make(chan struct{}), stopped: make(chan struct{}), procs: map[int]*Proc{},
	}
	err := h.initPlatform()
	if err != nil {
		return nil, err
	}
	if h.null, err = os.OpenFile(os.DevNull, os.O_RDWR, 0); err != nil {
		return nil, fmt.Errorf("osproc: %w", err)
	}
	// Goroutines: the spawner, which forks all processes from one OS thread and ends at Close. It
	// runs no user code.
	go h.spawner()
	return h, nil
}

// strayDelay is how long an exited orphan may remain a zombie before it is reaped.
const strayDelay = 100 * time.Millisecond

// spawner forks all processes from one OS thread, and keeps that thread until all of them have
// exited. The kernel sends a process its PDEATHSIG when the thread that forked it exits.
func (h *Host) spawner() {
	defer close(h.stopped)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	unblockSignals()
	var scan <-chan time.Time
	for {
		select {
		case r := <-h.requests:
			p, err := h.spawn(r.spec, r.template)
			r.reply <- started{p, err}
		case <-h.sigchld:
			if scan == nil { // most exits are not of orphans, so let one scan cover many signals
				scan = time.After(strayDelay)
			}
		case <-scan:
			scan = nil
			h.reapStrays()
		case <-h.stop:
			return
		}
	}
}

// Start starts a process. It blocks for a few milliseconds, until the exec has succeeded or failed.
// ctx limits only the time spent waiting behind other calls to Start, not the life of the process.
func (h *Host) Start(ctx context.Context, s Spec) (*Proc, error) {
	if err := s.validate(); err != nil {
		return nil, fmt.Errorf("osproc: %w", err)
	}
	if s.Template {
		return h.startShared(ctx, s)
	}
	return h.start(ctx, &s, nil)
}

// start asks the spawner goroutine to start a process. If t is not nil, the process is expected to
// become that template.
func (h *Host) start(ctx context.Context, s *Spec, t *template) (*Proc, error) {
	reply := make(chan started, 1)
	select {
	case h.requests <- request{s, t, reply}:
		r := <-reply
		if r.err != nil {
			return nil, fmt.Errorf("osproc: start %q: %w", s.Command[0], r.err)
		}
		return r.proc, nil
	case <-h.stopped:
		return nil, fmt.Errorf("osproc: start %q: %w", s.Command[0], ErrClosed)
	case <-ctx.Done():
		return nil, fmt.Errorf("osproc: start %q: %w", s.Command[0], context.Cause(ctx))
	}
}

// Close kills every process together with its scope, and waits until all have exited. Call it only
// once.
func (h *Host) Close() {
	h.mu.Lock()
	h.closed = true
	procs := make([]*Proc, 0, len(h.procs))
	for _, p := range h.procs {
		procs = append(procs, p)
	}
	h.mu.Unlock()
	for _, p := range procs {
		p.Kill()
	}
	for _, p := range procs {
		<-p.Done()
	}
	h.closePlatform()
	close(h.stop)
	<-h.stopped
	h.guard.quit()
	h.null.Close()
}

// warnOnce logs a warning, unless it has been logged before with the same attributes.
func (h *Host) warnOnce(message string, attrs ...any) {
	if _, logged := h.warned.LoadOrStore(fmt.Sprint(message, attrs), true); !logged {
		h.log.Warn(message, attrs...) //nolint:sloglint // the callers pass constants
	}
}

// forget unregisters a process that has been reaped, and whose PID may therefore be reused.
func (h *Host) forget(p *Proc) {
	defer h.release(p.template)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.procs[p.pid] == p {
		delete(h.procs, p.pid)
		h.guard.notify("-", p.pid)
	}
}
