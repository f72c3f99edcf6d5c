//go:build unix

package osproc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Proc is a started process, together with the descendants in its scope.
type Proc struct {
	// In is the pipe that the process reads and Out the pipe that it writes; see Spec.Transport.
	// Stdin is its standard input; see Spec.Stdin. Each is nil if the Spec did not ask for it. All
	// three support deadlines.
	In, Out, Stdin *os.File

	fallback  *fallback // nil if there is none
	connected bool      // In and Out are a connection to the fallback socket

	host     *Host
	template *template // the template that it was forked from, or nil
	becomes  *template // the template that it was started for, or nil
	mark     string    // value of the environment variable markName in every process of the scope
	scope    Scope
	pid      int
	logs     [2]*os.File
	pumps    sync.WaitGroup
	sink     *sink
	started  time.Time
	done     chan struct{} // closed by finish

	mu            sync.Mutex
	reaped        bool // once set, the PID may belong to another process
	terminated    bool
	killed        bool
	signalSent    syscall.Signal
	stopRequested time.Time   // time of the first Terminate or Kill
	kill          *time.Timer // sends SIGKILL when the grace period ends
	leftovers     int         // see awaitLeftovers
	exit          Exit

	startedAfterSigterm bool // the guard had been sent SIGTERM before; guarded by Host.mu

	handle // platform-specific state
}

// PID returns the process id. After Done is closed, another process may have the same id.
func (p *Proc) PID() int { return p.pid }

// Scope returns which processes are killed with this one. It is never ScopeAuto.
func (p *Proc) Scope() Scope { return p.scope }

// Done returns a channel that is closed when every process in the scope has exited and Exit is
// available.
func (p *Proc) Done() <-chan struct{} { return p.done }

// Exit returns how the process ended. It returns the zero Exit until Done is closed.
func (p *Proc) Exit() Exit {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exit
}

// Tail returns the last lines of the process's output, oldest first.
func (p *Proc) Tail() []Line { return p.sink.lines() }

// Dropped returns how many lines of output the rate limit has dropped so far. It never blocks.
func (p *Proc) Dropped() int64 { return p.sink.total.Load() }

// Signal sends a signal to the process, but not to its descendants. The error wraps os.ErrProcessDone
// if the process has exited.
func (p *Proc) Signal(sig syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reaped {
		return fmt.Errorf("osproc: signal %v: %w", sig, os.ErrProcessDone)
	}
	if err := unix.Kill(p.pid, sig); errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("osproc: signal %v: %w", sig, os.ErrProcessDone)
	} else if err != nil {
		return fmt.Errorf("osproc: signal %v: %w", sig, err)
	}
	return nil
}

// Terminate sends l.Signal to every process in the scope, and calls Kill after l.Grace. Calling it
// again sends the signal again and restarts the grace period. It does nothing if the process has
// exited.
func (p *Proc) Terminate(l Ladder) {
	l = l.withDefaults()
	if l.Grace < 0 {
		p.Kill()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reaped {
		return
	}
	p.terminated = true
	p.signalSent = l.Signal
	p.noteStopRequest()
	p.trackDescendants()
	p.signalScope(l.Signal)
	p.signalScope(syscall.SIGCONT) // a suspended process handles the signal only after it is resumed
	if p.kill != nil {
		p.kill.Stop()
	}
	p.kill = time.AfterFunc(l.Grace, p.Kill)
}

// Kill immediately sends SIGKILL to every process in the scope. It does nothing if the process has
// exited.
func (p *Proc) Kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reaped {
		return
	}
	p.killed = true
	p.noteStopRequest()
	p.trackDescendants()
	p.signalScope(unix.SIGKILL)
	p.killKnown()
}

// noteStopRequest records the time of the first request to stop. The caller holds p.mu.
func (p *Proc) noteStopRequest() {
	if p.stopRequested.IsZero() {
		p.stopRequested = time.Now()
	}
}

// run starts the goroutines of a process.
func (p *Proc) run() {
	for stream, f := range p.logs {
		if f != nil {
			// Goroutines: one reader for each output stream, and one that waits for the exit. All end
			// with the process. The readers call Log.Func and recover from its panics.
			p.pumps.Go(func() { p.pump(Stream(stream), f) })
		}
	}
	go p.wait()
}

// pump reads one output stream to its end. It keeps reading even if Log.Func panics, because a full
// pipe would block the process.
func (p *Proc) pump(stream Stream, f *os.File) {
	defer func() {
		if r := recover(); r != nil {
			p.host.log.Error("Log.Func panicked; the rest of the process's output is discarded", "pid", p.pid, "panic", r, "stack", string(debug.Stack()))
			_, _ = io.Copy(io.Discard, f)
		}
	}()
	p.sink.pump(stream, &PipeReader{File: f})
}

// wait waits until the process has exited, and then cleans up after it.
func (p *Proc) wait() {
	if err := p.await(); err != nil {
		p.host.log.Error("cannot wait for a process", "pid", p.pid, "err", err)
		p.Kill()
	}
	p.finish()
}

// finish runs once, when the process has exited.
func (p *Proc) finish() {
	signalled := p.gotSigtermToAll()
	e := WithSigtermToAll(p.reap(), signalled)
	p.fallback.close()
	e.Swept = max(p.sweep(), p.leftovers)
	for _, f := range p.logs { // a process outside the scope may hold the pipe open, so do not wait for EOF forever
		if f != nil {
			_ = f.SetReadDeadline(time.Now().Add(ReadAfterExit))
		}
	}
	p.pumps.Wait()
	e.Tail = p.sink.lines()
	e.Dropped = p.sink.pendingDropped()
	p.mu.Lock()
	if !p.stopRequested.IsZero() {
		e.Stopping = time.Since(p.stopRequested)
	}
	p.exit = e
	p.mu.Unlock()
	for _, f := range p.logs {
		if f != nil {
			f.Close()
		}
	}
	p.closeHandle()
	close(p.done)
}

// leftoverGrace is how long descendants may outlive a command. Some are already exiting, such as one that
// the command has just signalled, or whose output it has read to the end.
const leftoverGrace = 100 * time.Millisecond

// awaitLeftovers waits briefly for the descendants of a command that has exited, and counts those that
// remain. The count of sweep is not enough, because it misses those that die with the process group.
// Long-running workers have no Stdin, and are not waited for. The caller holds p.mu.
func (p *Proc) awaitLeftovers() {
	if p.Stdin == nil {
		return
	}
	end := time.Now().Add(leftoverGrace)
	for {
		last := p.killed || time.Now().After(end)
		if p.leftovers = p.countLeftovers(); p.leftovers == 0 || last {
			return
		}
		<-time.After(leftoverGrace / 20)
	}
}

// reap reaps the process and kills the rest of its process group.
func (p *Proc) reap() Exit {
	p.mu.Lock()
	if p.kill != nil {
		p.kill.Stop()
	}
	status, usage, err := p.collect()
	if err != nil {
		p.host.log.Error("cannot reap a process", "pid", p.pid, "err", err)
	}
	p.reaped = true
	e := p.describe(status, &usage)
	p.mu.Unlock()
	p.host.forget(p)
	return e
}

func (p *Proc) describe(status unix.WaitStatus, usage *unix.Rusage) Exit {
	e := Exit{
		PID: p.pid, Code: status.ExitStatus(), Core: status.CoreDump(), Started: p.started, Ended: time.Now(),
		MaxRSS: usage.Maxrss, User: time.Duration(usage.Utime.Nano()), System: time.Duration(usage.Stime.Nano()),
	}
	if runtime.GOOS != "darwin" { // Maxrss is in bytes on macOS and in KiB elsewhere
		e.MaxRSS <<= 10
	}
	if status.Signaled() {
		e.Signal = status.Signal()
	}
	c := exitFacts{
		signal: e.Signal, exitedNormally: e.Signal == 0,
		terminated: p.terminated, killed: p.killed, signalSent: p.signalSent,
	}
	if e.Signal == syscall.SIGKILL {
		c.cgroupOOM, c.hostOOMs = p.ooms()
	}
	e.Cause = classify(c)
	return e
}
