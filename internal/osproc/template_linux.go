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

// A template is an idle process that has loaded an application. Workers are forked from it so that
// they share that memory.
//
// The first process of a kind (see Spec.kind) is started normally. When it reports that it has
// loaded, the Host asks it to fork a copy of itself, which becomes the template. The Host asks the
// template for all later processes. Each copy is made with a double fork, so that it becomes a child
// of this program, and it waits until the Host has registered it.
type template struct {
	kind    string
	control *net.UnixConn // socket on which forks are requested
	theirs  *os.File      // the other end of control, until the first process has inherited it
	ready   chan struct{} // closed once proc has its final value
	proc    *Proc         // the template process; nil if the first process did not create one
	users   int           // running and starting processes of this kind; protected by Host.mu
}

// templateFD is the environment variable that tells the first process the descriptor of the control
// socket.
const templateFD = "MAGNE_TEMPLATE_FD"

var errNoTemplate = errors.New("the first worker did not create a template process")

// startShared starts a process by forking the template of its kind. If there is no template yet, it
// starts the process normally and lets it create one.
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
		h.log.Debug("cannot fork a worker from the template process; the worker will load its program itself", "command", s.Command, "err", err)
		h.retire(t)
	}
}

// kind returns a key that is equal for processes that can share a template. It includes the inode of
// the working directory, so a directory that a deployment has replaced gets a new template.
func (s *Spec) kind() string {
	like := *s
	like.Own, like.Log, like.Limits, like.Waiting = nil, Log{}, CgroupLimits{}, nil
	var dir unix.Stat_t
	_ = unix.Stat(s.Dir, &dir) // if this fails, the start reports the error
	return fmt.Sprintf("%q %d %d", fmt.Sprint(like), dir.Dev, dir.Ino)
}

// templateOf returns the template for a kind and counts the caller as one of its users. first is true
// if the template is new, and the caller must start the process that creates it.
func (h *Host) templateOf(kind string) (t *template, first bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t = h.templates[kind]
	if t == nil {
		first, t = true, &template{kind: kind, ready: make(chan struct{})}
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

// startFirst starts the process that will create the template.
func (h *Host) startFirst(ctx context.Context, t *template, s Spec) (*Proc, error) {
	p, err := h.start(ctx, &s, t)
	t.theirs.Close()
	if err != nil {
		close(t.ready)
		h.retire(t)
		return nil, err
	}
	// Goroutines: one that waits until the process has loaded and created the template. It ends when
	// the process exits, at the latest.
	go h.createTemplate(t, s) //nolint:contextcheck // ctx only covers the start, and the template outlives it
	return p, nil
}

// createTemplate waits until the first process has loaded, and asks it to fork the template.
func (h *Host) createTemplate(t *template, s Spec) {
	defer close(t.ready)
	if n, err := t.control.Read(make([]byte, 64)); n == 0 || err != nil {
		return
	}
	s.Own, s.Log, s.Limits = nil, Log{}, CgroupLimits{}
	s.Transport, s.Stdin = NoTransport, false
	p, err := h.copy(context.Background(), t, nil, &s)
	if err != nil {
		h.log.Debug("a worker did not create a template process to fork other workers from", "command", s.Command, "err", err)
		return
	}
	t.proc = p
}

// startCopy waits until the template is ready and asks it to fork a new process.
func (h *Host) startCopy(ctx context.Context, t *template, s Spec) (*Proc, error) {
	select {
	case <-t.ready:
	default:
		if s.Waiting != nil {
			s.Waiting()
		}
	}
	select {
	case <-t.ready:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if t.proc == nil {
		return nil, errNoTemplate
	}
	p, err := h.copy(ctx, t, t, &s)
	if err != nil {
		t.proc.Kill() // the template has exited, hangs, or has noticed that its source files have changed
		h.retire(t)
	}
	return p, err
}

// copy requests a fork on t's control socket and registers the new process before that starts to run.
// user is t if the new process is a worker, and nil if it is the template itself.
func (h *Host) copy(ctx context.Context, t, user *template, s *Spec) (*Proc, error) {
	cred, err := credential(s.User, s.Group)
	if err != nil {
		return nil, err
	}
	handshake, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer func() { _ = handshake.Close() }()
	pl, err := newPipeSet(s, h.null, cred)
	if err != nil {
		theirs.Close()
		return nil, err
	}
	p := newProc(h, s, pl, h.newMark())
	p.template = user
	err = t.requestFork(append(s.Own, markName+"="+p.mark), append(pl.files, theirs.Fd()))
	pl.closeTheirs()
	theirs.Close()
	if err == nil {
		stop := context.AfterFunc(ctx, func() { _ = handshake.SetReadDeadline(time.Now()) })
		err = h.receive(p, handshake, s.Limits)
		stop()
	}
	if err != nil {
		p.closeHandle()
		pl.closeOurs()
		return nil, err
	}
	p.run()
	_, _ = handshake.Write([]byte("begin")) // fails only if the process has already exited
	return p, nil
}

// requestFork asks the template to fork a process with these environment variables and descriptors.
func (t *template) requestFork(env []string, files []uintptr) error {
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

// receive reads the PID that a newly forked process reports, and registers the process.
func (h *Host) receive(p *Proc, handshake *net.UnixConn, l CgroupLimits) error {
	text := make([]byte, 64)
	n, err := handshake.Read(text)
	if err != nil {
		return fmt.Errorf("the template process did not fork a worker: %w", err)
	}
	pid, err := strconv.Atoi(string(text[:n]))
	if err != nil {
		return fmt.Errorf("the template process did not fork a worker: %w", err)
	}
	if err = p.attachForked(pid, l); err == nil {
		h.mu.Lock()
		if h.closed {
			err = ErrClosed
		} else {
			h.add(p, pid)
		}
		h.mu.Unlock()
	}
	if err != nil {
		_ = unix.Kill(pid, unix.SIGKILL) // the PID is safe to use: the process is an unreaped child
		_, _ = h.reapChild(pid, nil)
	}
	return err
}

// attachForked opens the handle of a process that was forked from a template and moves it into its
// cgroup, as exec does for other processes.
func (p *Proc) attachForked(pid int, l CgroupLimits) (err error) {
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

// release removes one user from a template, and stops the template with the last one. Its memory is
// then no longer needed, and the application may have changed by the next start.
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

// retire stops using a template for new processes. Closing its control socket makes the template
// exit.
func (h *Host) retire(t *template) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.templates[t.kind] == t {
		delete(h.templates, t.kind)
	}
	_ = t.control.Close() // may already be closed
}

// Loaded records that the process has finished starting. If it has not created a template by now, the
// Host stops waiting for one.
func (p *Proc) Loaded() {
	if t := p.template; t != nil {
		_ = t.control.SetReadDeadline(time.Now()) // only createTemplate reads from this socket
	}
}

// RetainTemplate keeps the template of p alive until release is called, even after p has exited.
func RetainTemplate(p *Proc) (release func()) {
	if t := p.template; t != nil {
		p.host.mu.Lock()
		t.users++
		p.host.mu.Unlock()
	}
	return func() { p.host.release(p.template) }
}

// Outdate discards the template of the process, so that the next process of the same kind loads its
// program from disk again.
func (p *Proc) Outdate() {
	if p.template != nil {
		p.host.retire(p.template)
	}
}

// socketPair returns a connected pair of sockets that preserve message boundaries: one for this
// program and one for a child.
func socketPair() (ours *net.UnixConn, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("socketpair: %w", err)
	}
	end := os.NewFile(uintptr(fds[0]), "template")
	defer end.Close() // net.FileConn duplicates the descriptor
	theirs = os.NewFile(uintptr(fds[1]), "template")
	c, err := net.FileConn(end)
	if err != nil {
		theirs.Close()
		return nil, nil, err
	}
	return c.(*net.UnixConn), theirs, nil //nolint:forcetypeassert // an AF_UNIX socket gives a *net.UnixConn
}
