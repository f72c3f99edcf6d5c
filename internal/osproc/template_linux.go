//go:build !portable

package osproc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// A template is a process that has loaded what all processes of a kind have in common. The
// others are copies of it, made by fork, and so they share that memory.
//
// The first process of a kind is started as any other one. When it has loaded, it says so and
// is asked for a copy of itself: the template. That is asked for all further ones. Copies are
// made by forking twice, so that they become our children, and wait until we know them.
type template struct {
	kind    string
	control *net.UnixConn // where it is asked
	theirs  *os.File      // the other end, until the first process has it
	raised  chan struct{} // closed when proc is known
	proc    *Proc         // nil: the first process has left none
	users   int           // processes of its kind and starts of them; of the Host's mutex
}

// templateFD is the variable that names the descriptor of a template to the first process.
const templateFD = "MAGNE_TEMPLATE_FD"

var errNoTemplate = errors.New("the first process of its kind has left no template")

// startShared starts a process as a copy of the template of its kind. Where there is none, the
// process is the first one of that kind.
func (h *Host) startShared(ctx context.Context, s Spec) (*Proc, error) {
	kind := s.kind()
	for {
		t, first, err := h.templateOf(kind)
		if err != nil {
			return nil, fmt.Errorf("osproc: start %q: %w", s.Command[0], err)
		}
		if first {
			return h.startFirst(ctx, t, s)
		}
		p, err := h.startCopy(ctx, t, s)
		if err == nil {
			return p, nil
		}
		h.release(t)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("osproc: start %q: %w", s.Command[0], err)
		}
		h.log.Debug("no copy of a template: the next process loads its program itself", "command", s.Command, "err", err)
		h.retire(t)
	}
}

// kind is equal for processes that differ in nothing but Own. A directory that was replaced,
// as by a deployment, is another one.
func (s *Spec) kind() string {
	like := *s
	like.Own, like.Log, like.Limits, like.Waiting = nil, Log{}, CgroupLimits{}, nil
	var dir unix.Stat_t
	_ = unix.Stat(s.Dir, &dir) // the start tells what is wrong
	return fmt.Sprintf("%q %d %d", fmt.Sprint(like), dir.Dev, dir.Ino)
}

// templateOf returns the template of a kind, and whether the caller has to start the process
// that leaves it. The caller is one of its users.
func (h *Host) templateOf(kind string) (t *template, first bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t = h.templates[kind]
	if t == nil {
		first, t = true, &template{kind: kind, raised: make(chan struct{})}
		if t.control, t.theirs, err = socketPair(); err != nil {
			return nil, false, err
		}
		if h.templates == nil {
			h.templates = map[string]*template{}
		}
		h.templates[kind] = t
	}
	t.users++
	return t, first, nil
}

// startFirst starts the process that leaves the template.
func (h *Host) startFirst(ctx context.Context, t *template, s Spec) (*Proc, error) {
	p, err := h.start(ctx, &s, t)
	t.theirs.Close()
	if err != nil {
		close(t.raised)
		h.retire(t)
		return nil, err
	}
	// Goroutines: waits until the process has loaded and left its template; ends with the
	// process at the latest.
	go h.raise(t, s) //nolint:contextcheck // the context is of the start
	return p, nil
}

// raise has the first process leave the template.
func (h *Host) raise(t *template, s Spec) {
	defer close(t.raised)
	if n, err := t.control.Read(make([]byte, 64)); n == 0 || err != nil {
		return
	}
	s.Own, s.Log, s.Limits = nil, Log{}, CgroupLimits{}
	s.Transport, s.Stdin = NoTransport, false
	p, err := h.copy(context.Background(), t, nil, &s)
	if err != nil {
		h.log.Debug("a process has left no template", "command", s.Command, "err", err)
		return
	}
	t.proc = p
}

// startCopy waits for the template and has it make a copy.
func (h *Host) startCopy(ctx context.Context, t *template, s Spec) (*Proc, error) {
	select {
	case <-t.raised:
	default:
		if s.Waiting != nil {
			s.Waiting()
		}
	}
	select {
	case <-t.raised:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if t.proc == nil {
		return nil, errNoTemplate
	}
	p, err := h.copy(ctx, t, t, &s)
	if err != nil {
		t.proc.Kill() // it is dead, hangs, or has noticed that its program has changed
		h.retire(t)
	}
	return p, err
}

// copy asks for a copy and makes it one of our processes, before it does anything. user is the
// template again if the copy is one of its users, and not the template itself.
func (h *Host) copy(ctx context.Context, t, user *template, s *Spec) (*Proc, error) {
	cred, err := credential(s.User, s.Group)
	if err != nil {
		return nil, err
	}
	birth, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer func() { _ = birth.Close() }()
	pl, err := newPlumbing(s, h.null, cred)
	if err != nil {
		theirs.Close()
		return nil, err
	}
	p := newProc(h, s, pl, h.newMark())
	p.template = user
	err = t.ask(append(s.Own, markName+"="+p.mark), append(pl.files, theirs.Fd()))
	pl.closeTheirs()
	theirs.Close()
	if err == nil {
		stop := context.AfterFunc(ctx, func() { _ = birth.SetReadDeadline(time.Now()) })
		err = h.receive(p, birth, s.Limits)
		stop()
	}
	if err != nil {
		p.letGo()
		pl.closeOurs()
		return nil, err
	}
	p.run()
	_, _ = birth.Write([]byte("begin")) // it is dead, or it gets it
	return p, nil
}

// ask has the template make a copy with these variables and descriptors.
func (t *template) ask(env []string, files []uintptr) error {
	text, err := json.Marshal(env)
	if err != nil {
		return err
	}
	fds := make([]int, len(files))
	for i, f := range files {
		fds[i] = int(f)
	}
	_, _, err = t.control.WriteMsgUnix(text, unix.UnixRights(fds...), nil)
	return err
}

// receive takes hold of a copy that tells its number.
func (h *Host) receive(p *Proc, birth *net.UnixConn, l CgroupLimits) error {
	text := make([]byte, 64)
	n, err := birth.Read(text)
	if err != nil {
		return fmt.Errorf("no copy of the template: %w", err)
	}
	pid, err := strconv.Atoi(string(text[:n]))
	if err != nil {
		return fmt.Errorf("no copy of the template: %w", err)
	}
	if err = p.hold(pid, l); err == nil {
		h.mu.Lock()
		if h.closed {
			err = ErrClosed
		} else {
			h.add(p, pid)
		}
		h.mu.Unlock()
	}
	if err != nil {
		_ = unix.Kill(pid, unix.SIGKILL) // our child, and it waits for us
		_, _ = h.reapChild(pid, nil)
	}
	return err
}

// hold is exec for a process that is there already.
func (p *Proc) hold(pid int, l CgroupLimits) (err error) {
	if p.pidfdNumber, err = unix.PidfdOpen(pid, 0); err != nil {
		return err
	}
	if err := p.attach(pid); err != nil || p.scope != ScopeCgroup {
		return err
	}
	if p.cgroup, err = newCgroup(p.host, filepath.Join(p.host.opts.Cgroup, "magne-"+p.mark), l); err != nil {
		return err
	}
	p.cgroup.closeDir()
	return os.WriteFile(filepath.Join(p.cgroup.path, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0)
}

// release is called when a user of a template is no more. With the last one it ends: nobody
// needs what it has loaded, and who comes later may find another program.
func (h *Host) release(t *template) {
	if t == nil {
		return
	}
	h.mu.Lock()
	t.users--
	unused := t.users == 0
	h.mu.Unlock()
	if unused {
		h.retire(t)
	}
}

// retire has no more processes made from a template. It ends when its socket does.
func (h *Host) retire(t *template) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.templates[t.kind] == t {
		delete(h.templates, t.kind)
	}
	_ = t.control.Close() // once more, maybe
}

// Loaded says that the process has begun with its work: if it has left no template by now, it
// leaves none.
func (p *Proc) Loaded() {
	if t := p.template; t != nil {
		_ = t.control.SetReadDeadline(time.Now()) // only the wait for a template reads
	}
}

// Keep has the template of a process stay, also when that has ended, until release is called.
func Keep(p *Proc) (release func()) {
	if t := p.template; t != nil {
		p.host.mu.Lock()
		t.users++
		p.host.mu.Unlock()
	}
	return func() { p.host.release(p.template) }
}

// Outdate has the next process of this kind load its program anew.
func (p *Proc) Outdate() {
	if p.template != nil {
		p.host.retire(p.template)
	}
}

// socketPair returns two ends that keep messages apart: ours, and one for another process.
func socketPair() (ours *net.UnixConn, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("socketpair: %w", err)
	}
	end := os.NewFile(uintptr(fds[0]), "template")
	defer end.Close() // net has its own
	theirs = os.NewFile(uintptr(fds[1]), "template")
	c, err := net.FileConn(end)
	if err != nil {
		theirs.Close()
		return nil, nil, err
	}
	return c.(*net.UnixConn), theirs, nil //nolint:forcetypeassert // it is one
}
