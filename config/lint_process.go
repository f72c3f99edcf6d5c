package config

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// machine describes the host, for warnings that depend on it.
type machine struct {
	system string // a GOOS value
	root   bool
	cgroup func() error                    // returns an error if no delegated cgroup is available
	find   func(program, dir string) error // returns an error if program cannot be started in dir
}

func thisMachine() machine {
	return machine{
		system: runtime.GOOS,
		root:   os.Geteuid() == 0,
		cgroup: func() error { _, err := osproc.DelegatedCgroup(); return err },
		find:   find,
	}
}

// find checks that program can be started in dir, using the same lookup as a real start.
func find(program, dir string) error {
	if dir != "" {
		info, err := os.Stat(dir)
		switch {
		case err != nil:
			return cause(err)
		case !info.IsDir():
			return errors.New("not a directory")
		}
	}
	if strings.Contains(program, "/") && !filepath.IsAbs(program) {
		if program = filepath.Join(dir, program); !filepath.IsAbs(program) {
			program = "./" + program // or LookPath would look in PATH
		}
	}
	_, err := exec.LookPath(program)
	return cause(err)
}

// cause strips the file or program name from an error, because the caller's message has it.
func cause(err error) error {
	if e, ok := errors.AsType[*exec.Error](err); ok {
		err = e.Err
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return err
}

// process checks the settings that depend on the host. It only warns, because the configuration may
// be meant for another machine.
func (l *linter) process(p *Pool) {
	o := p.Process
	at := poolPath(p.Name) + ".process"
	r := l.read
	m := l.read.machine
	if o == nil {
		return
	}
	if m.system == "windows" {
		r.warn(poolPath(p.Name)+".mode", "mode %s needs Linux, macOS or a BSD, and on this machine `run` would refuse the file: run magne-actors in WSL", p.Mode)
		return
	}
	if err := m.find(osproc.Program(o.Command), o.CWD); err != nil {
		where := ""
		if o.CWD != "" {
			where = " in " + o.CWD
		}
		name := "the program"
		if !r.hidden[at+".command"] {
			name = o.Command[0]
		}
		r.warn(at+".command", "%s cannot be started%s: %v; on this machine the pool would give up after a few attempts", name, where, err)
	}
	if (o.User != "" || o.Group != "") && !m.root {
		r.warn(at+".user", "only root can start a process as another user, and this user is not root: run magne-actors as root, or remove it")
	}
	if m.system != "linux" {
		l.notLinux(o, at)
	} else if o.Cgroup != (Cgroup{}) || o.KillScope == "cgroup" {
		if err := m.cgroup(); err != nil {
			l.cgroup(o, at, err)
		}
	}
	l.memory(p)
}

// notLinux warns about settings that only work on Linux.
func (l *linter) notLinux(o *Process, at string) {
	for _, name := range sortedNames(o.Rlimits) {
		switch name {
		case "locks", "msgqueue", "nice", "rtprio", "rttime", "sigpending":
			l.read.warn(at+".rlimits."+name, "only Linux has this limit; on this machine no process could be started: remove it")
		}
	}
	if o.OOMScoreAdj != 0 {
		l.read.warn(at+".oom_score_adj", "only Linux supports it; on this machine it is ignored")
	}
	if o.Cgroup != (Cgroup{}) {
		l.read.warn(at+".cgroup", "only Linux has cgroups; on this machine the limits are left out: recycle.max_rss bounds the memory everywhere")
	}
	if o.KillScope == "cgroup" {
		l.read.warn(at+".kill_scope", "only Linux has cgroups; on this machine no process could be started: use auto")
	}
}

// leastMemory is a size in bytes that is too small for any worker: even a shell needs 3 MiB.
const leastMemory = 2 << 20

func (l *linter) memory(p *Pool) {
	o := p.Process
	at := poolPath(p.Name) + ".process"
	r := l.read
	if most := o.Cgroup.MemoryMax; most > 0 && most < leastMemory {
		r.warn(at+".cgroup.memory_max", "%d bytes are less than any process needs, so that none would start: write a unit, for example 512MiB", most)
	}
	for _, memory := range []struct {
		key   string
		bytes int
	}{{"max_rss", p.Recycle.MaxRSS}, {"max_rss_hard", p.Recycle.MaxRSSHard}} {
		if memory.bytes > 0 && memory.bytes < leastMemory {
			r.warn(poolPath(p.Name)+".recycle."+memory.key, "%d bytes are less than any process needs, so each process would be stopped immediately: write a unit, for example 300MiB", memory.bytes)
		}
		if most := o.Cgroup.MemoryMax; most > 0 && memory.bytes >= most {
			r.warn(poolPath(p.Name)+".recycle."+memory.key, "%d bytes are not below process.cgroup.memory_max (%d): the kernel kills the process before it is replaced; "+
				"lower it or raise memory_max", memory.bytes, most)
		}
	}
}

func (l *linter) cgroup(o *Process, at string, err error) {
	why := strings.TrimPrefix(err.Error(), "osproc: ")
	if o.KillScope == "cgroup" {
		l.read.warn(at+".kill_scope", "there is no delegated cgroup v2 (%s), so no process could be started: use auto, or Delegate=yes in the unit of systemd", why)
		return
	}
	l.read.warn(at+".cgroup", "there is no delegated cgroup v2 (%s), so the limits would be left out: write Delegate=yes in the unit of systemd, or use rlimits", why)
}
