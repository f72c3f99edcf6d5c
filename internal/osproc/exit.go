package osproc

import (
	"fmt"
	"syscall"
	"time"
)

// Cause tells what ended a process.
type Cause uint8

const (
	Exited    Cause = iota // it exited by itself
	Signaled               // it was killed by a signal that this program did not send
	Stopped                // it exited after Terminate, before SIGKILL was needed
	Killed                 // this program sent it SIGKILL
	OOMCgroup              // the kernel killed it because its cgroup ran out of memory
	OOMHost                // probably the OOM killer: a SIGKILL of unknown origin, while the machine or a container ran out of memory
)

func (c Cause) String() string {
	return [...]string{"exited", "signaled", "stopped", "killed", "oom (cgroup)", "oom (host)"}[c]
}

// Exit describes how a process ended.
type Exit struct {
	PID    int
	Cause  Cause
	Code   int            // exit status; -1 when a signal ended it
	Signal syscall.Signal // the signal that ended it, or 0
	Core   bool           // it left a core dump

	sigtermToAll bool // unexported, because package process exports this type

	Started, Ended time.Time
	// Stopping is the time from the first Terminate or Kill until every process in the scope had
	// exited. It is 0 if neither was called.
	Stopping time.Duration
	Swept    int // number of leftover processes in its scope that had to be killed

	MaxRSS       int64         // peak resident memory in bytes, excluding descendants
	User, System time.Duration // CPU time of the process and of the children that it waited for

	Tail    []Line // its last lines of output
	Dropped int    // lines dropped by the rate limit after the last line that Log.Func received
}

// GotSigtermToAll reports whether another program has sent SIGTERM to every process while this one ran. Only
// the first such signal is noticed, and only on Linux.
func GotSigtermToAll(e Exit) bool { return e.sigtermToAll }

// WithSigtermToAll returns e with the given answer for GotSigtermToAll.
func WithSigtermToAll(e Exit, got bool) Exit {
	e.sigtermToAll = got
	return e
}

// String describes the exit in one line, such as "exit status 1 after 41ms".
func (e Exit) String() string {
	what := fmt.Sprintf("exit status %d", e.Code)
	switch {
	case e.Cause == OOMCgroup:
		what = fmt.Sprintf("out of memory (cgroup), rss %d MiB", e.MaxRSS>>20)
	case e.Cause == OOMHost:
		what = fmt.Sprintf("killed, probably out of memory, rss %d MiB", e.MaxRSS>>20)
	case e.Cause == Killed:
		what = "killed by the supervisor"
	case e.Cause == Stopped && e.Signal != 0:
		what = "stopped by " + SignalName(e.Signal)
	case e.Signal != 0:
		what = "killed by " + SignalName(e.Signal)
	}
	if e.Core {
		what += " (core dumped)"
	}
	return fmt.Sprintf("%s after %v", what, round(e.Ended.Sub(e.Started)))
}

// round rounds d to about three significant digits.
func round(d time.Duration) time.Duration {
	for unit := time.Microsecond; ; unit *= 10 {
		if d < 1000*unit || unit > time.Hour {
			return d.Round(unit)
		}
	}
}

// exitFacts is the input of classify.
type exitFacts struct {
	signal         syscall.Signal // the signal that ended the process, or 0
	terminated     bool           // Terminate was called
	killed         bool           // this program sent SIGKILL
	cgroupOOM      bool           // the OOM killer killed a process in its cgroup
	hostOOMs       uint64         // OOM kills on the machine during the life of the process
	signalSent     syscall.Signal // the signal that Terminate sent, or 0
	exitedNormally bool           // the process exited with a status, not by a signal
}

// classify determines what ended a process.
func classify(c exitFacts) Cause {
	switch {
	case c.signal == syscall.SIGKILL && c.cgroupOOM:
		return OOMCgroup
	case c.signal == syscall.SIGKILL && c.killed:
		return Killed
	case c.signal == syscall.SIGKILL && c.hostOOMs > 0:
		return OOMHost
	case c.terminated && (c.exitedNormally || c.signal == c.signalSent):
		return Stopped
	case c.exitedNormally:
		return Exited
	default:
		return Signaled
	}
}
