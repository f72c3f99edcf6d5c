//go:build !portable

package osproc

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file puts a new process into its cgroup, and decides what happens if the kernel refuses that.

// needsCgroup reports whether s asks for something that only a cgroup provides.
func (s *Spec) needsCgroup() bool { return s.Scope == ScopeCgroup || s.Limits != CgroupLimits{} }

// createCgroup creates the cgroup of the process. The caller must call its closeDir.
func (p *Proc) createCgroup(l CgroupLimits) (err error) {
	p.cgroup, err = newCgroup(p.host, filepath.Join(p.host.opts.Cgroup, "magne-"+p.mark), l)
	return err
}

// forkInCgroup starts the program in a new cgroup. If the kernel refuses that, it starts the program in
// the ordinary way, and returns the kernel's error as refusal.
func (p *Proc) forkInCgroup(s *Spec, path string, attr *syscall.ProcAttr) (pid int, refusal, err error) {
	if err := p.createCgroup(s.Limits); err != nil {
		return 0, nil, err
	}
	defer p.cgroup.closeDir()
	attr.Sys.UseCgroupFD = true
	attr.Sys.CgroupFD = p.cgroup.fd()
	pid, err = forkExec(path, s.Command, attr)
	refusal = refusalIn(err)
	if refusal == nil {
		return pid, nil, err
	}
	// The exec can fail with some of the same errors. It then fails again, and that is reported.
	attr.Sys.UseCgroupFD = false
	pid, err = forkExec(path, s.Command, attr)
	return pid, refusal, err
}

// refusalIn returns the error number in err if it can mean that clone3 is blocked, or that the cgroup
// cannot take a process. Otherwise it returns nil.
func refusalIn(err error) error {
	number, _ := errors.AsType[syscall.Errno](err)
	if slices.Contains([]syscall.Errno{unix.ENOSYS, unix.EPERM, unix.EACCES, unix.EOPNOTSUPP, unix.EBUSY}, number) {
		return number
	}
	return nil
}

// afterRefusal handles a process that has started outside its cgroup. If it needs the cgroup, it is moved
// there. Otherwise it runs without one.
func (p *Proc) afterRefusal(s *Spec, pid int, refusal error) error {
	if !s.needsCgroup() {
		p.dropCgroup(refusal)
		return nil
	}
	if err := p.cgroup.moveIn(pid); err != nil {
		return cgroupRequired(err)
	}
	p.host.warnOnce("worker processes cannot be started inside their cgroups, so they are moved there just after their start: "+
		"a daemon that one starts before the move is not covered by its limits", "err", refusal, "do", refusalAdvice(refusal))
	return nil
}

// moveForked moves a process that was forked from a template into a new cgroup. The process has not
// started anything yet, because it waits for the handshake.
func (p *Proc) moveForked(s *Spec, pid int) error {
	if err := p.createCgroup(s.Limits); err != nil {
		return err
	}
	p.cgroup.closeDir()
	err := p.cgroup.moveIn(pid)
	switch {
	case err == nil:
		return nil
	case s.needsCgroup():
		return cgroupRequired(err)
	case refusalIn(err) == nil:
		return err
	}
	p.dropCgroup(refusalIn(err))
	return nil
}

// dropCgroup lets the process run as it would without a delegated cgroup.
func (p *Proc) dropCgroup(refusal error) {
	p.cgroup.remove()
	p.cgroup = nil
	p.scope = ScopeGroup
	p.host.warnOnce("worker processes cannot be started inside their cgroups, so those without cgroup limits run without one: "+
		"a daemon that one starts may outlive it", "err", refusal, "do", refusalAdvice(refusal))
}

func cgroupRequired(err error) error {
	return fmt.Errorf("it needs a cgroup for its limits or its kill scope, but cannot be put into one: %w", err)
}

func refusalAdvice(refusal error) string {
	if errors.Is(refusal, unix.ENOSYS) || errors.Is(refusal, unix.EPERM) {
		return "allow the system call clone3; with systemd, remove RestrictNamespaces= from the unit"
	}
	return "give this program a delegated cgroup that no other program changes; with systemd, set Delegate=yes"
}
