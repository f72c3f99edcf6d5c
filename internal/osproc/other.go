//go:build !unix

package osproc

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// Host starts processes.
type Host struct{}

// New returns an error that wraps ErrNotSupported.
func New(Options) (*Host, error) { return nil, fmt.Errorf("osproc: %w", ErrNotSupported) }

// Start returns an error that wraps ErrNotSupported.
func (*Host) Start(context.Context, Spec) (*Proc, error) {
	return nil, fmt.Errorf("osproc: %w", ErrNotSupported)
}

// Close does nothing.
func (*Host) Close() {}

// DelegatedCgroup returns an error that wraps ErrNotSupported.
func DelegatedCgroup() (string, error) { return "", fmt.Errorf("osproc: %w", ErrNotSupported) }

// Proc is a process. None can be started on this operating system.
type Proc struct {
	In, Out, Stdin *os.File
}

// PID returns 0.
func (*Proc) PID() int { return 0 }

// Scope returns ScopeAuto.
func (*Proc) Scope() Scope { return ScopeAuto }

// Done returns nil.
func (*Proc) Done() <-chan struct{} { return nil }

// Exit returns the zero Exit.
func (*Proc) Exit() Exit { return Exit{} }

// Dropped returns 0.
func (*Proc) Dropped() int64 { return 0 }

// Signal returns an error that wraps ErrNotSupported.
func (*Proc) Signal(syscall.Signal) error { return fmt.Errorf("osproc: %w", ErrNotSupported) }

// SignalWorker returns an error that wraps ErrNotSupported.
func (p *Proc) SignalWorker(_ int, sig syscall.Signal) error { return p.Signal(sig) }

// Connect does nothing.
func (*Proc) Connect(time.Time) error { return nil }

// Connected returns false.
func (*Proc) Connected() bool { return false }

// CloseIn does nothing.
func (*Proc) CloseIn() error { return nil }

// Terminate does nothing.
func (*Proc) Terminate(Ladder) {}

// Kill does nothing.
func (*Proc) Kill() {}

// RetainTemplate does nothing.
func RetainTemplate(*Proc) (release func()) { return func() {} }

// Outdate does nothing.
func (*Proc) Outdate() {}

// Stat returns an error that wraps ErrNotSupported.
func (*Proc) Stat() (Stat, error) { return Stat{}, fmt.Errorf("osproc: %w", ErrNotSupported) }

func statSelf() (Stat, error) { return Stat{}, fmt.Errorf("osproc: %w", ErrNotSupported) }

// TreeRSS returns an error that wraps ErrNotSupported.
func (*Proc) TreeRSS() (int64, error) { return 0, fmt.Errorf("osproc: %w", ErrNotSupported) }

// Wchan returns "".
func (*Proc) Wchan() string { return "" }

// Waited returns 0.
func (*Proc) Waited() time.Duration { return 0 }

// Tail returns nil.
func (*Proc) Tail() []Line { return nil }

func hasRlimit(string) bool { return false }

// SignalName returns the name of a signal, such as SIGTERM.
func SignalName(s syscall.Signal) string { return s.String() }

// BecomeUser returns an error that wraps ErrNotSupported.
func BecomeUser(string, string) error { return fmt.Errorf("osproc: %w", ErrNotSupported) }

// RunAs is supported only without a user and a group.
func RunAs(_ *exec.Cmd, name, group string, _ *os.File) error {
	if name+group == "" {
		return nil
	}
	return fmt.Errorf("osproc: %w", ErrNotSupported)
}
