//go:build unix && (!linux || portable)

package osproc

import (
	"context"
	"errors"
	"maps"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// What other systems than Linux have is POSIX: a process group, wait, and ps. The tag
// portable has Linux do with that, for the tests.

var errNoCgroups = errors.New("osproc: only Linux has cgroups")

// DelegatedCgroup returns an error.
func DelegatedCgroup() (string, error) { return "", errNoCgroups }

func (h *Host) adopt() error {
	if h.opts.Cgroup != "" {
		return errNoCgroups
	}
	return nil
}

func (*Host) disown() {}

// unblock does nothing: only Linux lets us.
func unblock() {}

// reapStrays has nothing to do: orphans are the children of init.
func (*Host) reapStrays() {}

// template: only Linux gives us the copy of a process as a child.
type template struct{}

func (h *Host) startShared(ctx context.Context, s Spec) (*Proc, error) { return h.start(ctx, &s, nil) }

func (*Host) release(*template) {}

// Loaded does nothing.
func (*Proc) Loaded() {}

// Keep does nothing.
func Keep(*Proc) (release func()) { return func() {} }

// Outdate does nothing: every process loads its program itself.
func (*Proc) Outdate() {}

// grip is how we hold a process: as long as it is not reaped its number is its own.
type grip struct {
	status unix.WaitStatus
	usage  unix.Rusage
	known  relatives // all that were ever seen
	living relatives // those of the last look
}

func newGrip() grip { return grip{known: relatives{}} }

func (*Proc) letGo() {}

// exec starts the program.
func (p *Proc) exec(s *Spec, path string, attr *syscall.ProcAttr) (int, error) {
	// Whatever the program that started us has left open has a low number, and what we
	// open is closed anyway.
	for fd := 3; fd < 1024; fd++ {
		unix.CloseOnExec(fd)
	}
	if len(s.Rlimits) == 0 {
		return forkExec(path, s.Command, attr)
	}
	full := path
	if !filepath.IsAbs(path) {
		full = filepath.Join(s.Dir, path)
	}
	if err := unix.Access(full, 1); err != nil { // the shell would say it in the log alone
		return 0, explain(err, path, s.Dir)
	}
	return forkExec("/bin/sh", limited(s, path), attr)
}

// limited is the command by way of a shell, which sets the limits: nobody can set those
// of another process.
func limited(s *Spec, path string) []string {
	steps := []string{"ulimit -c 0"}
	if _, given := s.Rlimits["core"]; given {
		steps = nil // who has none cannot have more again
	}
	for name, value := range s.Rlimits {
		limit, most := ulimits()[name], "unlimited"
		if value != math.MaxUint64 {
			most = strconv.FormatUint(value/limit.unit, 10)
		}
		steps = append(steps, "ulimit -"+limit.option+" "+most)
	}
	steps = append(steps, `exec "$0" "$@"`)
	return append([]string{"sh", "-c", strings.Join(steps, " && "), path}, s.Command[1:]...)
}

type ulimit struct {
	option string
	unit   uint64
}

func ulimits() map[string]ulimit {
	return map[string]ulimit{
		"as": {"v", 1024}, "core": {"c", 512}, "cpu": {"t", 1}, "data": {"d", 1024}, "fsize": {"f", 512},
		"memlock": {"l", 1024}, "nofile": {"n", 1}, "nproc": {"u", 1}, "rss": {"m", 1024}, "stack": {"s", 1024},
	}
}

func hasRlimit(name string) bool { _, ok := ulimits()[name]; return ok }

// tune has nothing to set that others have, too.
func tune(int, *Spec, *syscall.Credential) []error { return nil }

// await waits until the process has exited, and reaps it.
func (p *Proc) await() error {
	died := make(chan os.Signal, 1)
	signal.Notify(died, unix.SIGCHLD)
	defer signal.Stop(died)
	for ; ; <-died {
		if ended, err := p.tryReap(); ended || err != nil {
			return err
		}
	}
}

// tryReap reaps the process if it is dead. A group keeps its number as long as somebody is
// in it, so that the KILL reaches nobody else.
func (p *Proc) tryReap() (ended bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pid, err := 0, error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		pid, err = unix.Wait4(p.pid, &p.status, unix.WNOHANG, &p.usage)
	}
	if pid != p.pid {
		return false, err
	}
	p.reaped = true
	if p.scope != ScopeProcess {
		p.signalScope(unix.SIGKILL)
		p.known[p.pid] = p.started
		if said := p.host.said.Load(); said != nil { // what it had started is somebody else's by now
			maps.Copy(p.known, said.all.kin(p.pid, p.known))
		}
	}
	return true, nil
}

// collect returns what await has found.
func (p *Proc) collect() (unix.WaitStatus, unix.Rusage, error) { return p.status, p.usage, nil }

// ooms: nobody says so.
func (*Proc) ooms() (cgroup bool, host uint64) { return false, 0 }

// reapChild reaps a child of ours, and blocks until it is dead.
func (*Host) reapChild(pid int, usage *unix.Rusage) (status unix.WaitStatus, err error) {
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		_, err = unix.Wait4(pid, &status, 0, usage)
	}
	return status, err
}

func (p *Proc) signalScope(sig syscall.Signal) {
	pid := -p.pid
	if p.scope == ScopeProcess {
		pid = p.pid
	}
	_ = unix.Kill(pid, sig) // it is dead, or it works
}

// remember notes who is in the group, and who has left it and can still be told to come
// from it.
func (p *Proc) remember() {
	if p.scope != ScopeProcess {
		p.living = p.host.look(time.Now()).kin(p.pid, p.known)
		maps.Copy(p.known, p.living)
	}
}

func (p *Proc) killKnown() {
	for pid := range p.living {
		_ = unix.Kill(pid, unix.SIGKILL)
	}
}

// sweep kills what the death of the process and of its group has left, and waits for its
// end.
func (p *Proc) sweep() int {
	killed := relatives{}
	for range 100 {
		if !p.known.mayLive() { // nearly always, and ps is not asked
			return len(killed)
		}
		if p.remember(); len(p.living) == 0 {
			return len(killed)
		}
		p.killKnown()
		maps.Copy(killed, p.living)
	}
	p.host.log.Error("a process does not die", "pid", p.pid)
	return len(killed)
}

// mayLive is false if none of them is there, nor anybody in a group of theirs.
func (r relatives) mayLive() bool {
	for pid := range r {
		if unix.Kill(pid, 0) == nil || unix.Kill(-pid, 0) == nil {
			return true
		}
	}
	return false
}

// guardMarks is empty: a process does not show its environment everywhere.
const guardMarks = ""
