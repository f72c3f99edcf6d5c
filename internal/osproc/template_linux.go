//go:build !portable

package osproc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A template is a process that has loaded an application and runs no tasks. Workers are forked from it
// so that they share that memory. Threads and servers that the application started while loading
// keep running in it, however often the workers are replaced.
//
// The template is started with the Spec of the first process of its kind (see Spec.kind). When it
// reports that it has loaded, the Host asks it for that process and all later ones. Each is made with a
// double fork, so that it becomes a child of this program, and it waits until the Host has registered
// it.
type template struct {
	kind     string
	created  time.Time
	control  *net.UnixConn // socket on which forks are requested
	theirs   *os.File      // the other end of control, until the template process has inherited it
	ready    chan struct{} // closed once proc has its final value
	proc     *Proc         // the template process; nil if it did not finish loading
	previous *template     // the retired template that this one replaces, until that has exited

	// Protected by Host.mu.
	users   int  // running and starting processes of this kind
	retired bool // no further process is forked from it
	taken   bool // Start has returned proc for a Spec with Main
}

const (
	// templateFD is the environment variable that tells the template the descriptor of the control
	// socket.
	templateFD = "MAGNE_TEMPLATE_FD"
	// templateMain is added to the variables of a request that asks for the template process itself.
	templateMain = "MAGNE_TEMPLATE_MAIN=1"
	// templateExit is how long a retired template has to exit before it is killed.
	templateExit = 10 * time.Second
	// templateHangs is how long a fork must take before the template counts as hung.
	templateHangs = time.Minute
)

var errNoTemplate = errors.New("there is no usable template process")

// startShared starts a process by forking the template of its kind, which it starts if there is none.
func (h *Host) startShared(ctx context.Context, s Spec) (*Proc, error) {
	for kind := s.kind(); ; {
		t, first, err := h.templateOf(kind)
		if err != nil {
			return nil, fmt.Errorf("osproc: start %q: %w", s.Command[0], err)
		}
		if first {
			p, err := h.startTemplate(ctx, t, s)
			if t.proc == nil {
				h.retire(t)
				return p, err
			}
		}
		p, err := h.startFrom(ctx, t, s, !first && t.created.Before(CodeSince(ctx)))
		if err == nil {
			return p, nil
		}
		h.release(t)
		if ctx.Err() != nil || first && !errors.Is(err, net.ErrClosed) && !errors.Is(err, errNoTemplate) { // another new template would fail in the same way
			return nil, fmt.Errorf("osproc: start %q: %w", s.Command[0], err)
		}
		h.log.Debug("cannot fork a worker from the template process; starting a new template", "command", s.Command, "err", err)
		h.retire(t)
	}
}

// kind returns a key that is equal for processes that can share a template. It includes the inode of
// the working directory, so a directory that a deployment has replaced gets a new template.
func (s *Spec) kind() string {
	like := *s
	like.Own = nil
	like.Log = Log{}
	like.Limits = CgroupLimits{}
	like.Waiting = nil
	like.Main = false
	like.Loading = nil
	like.TemplateLog = nil
	var dir unix.Stat_t
	_ = unix.Stat(s.Dir, &dir) // if this fails, the start reports the error
	return fmt.Sprintf("%q %d %d", fmt.Sprint(like), dir.Dev, dir.Ino)
}

// templateOf returns the template for a kind and counts the caller as one of its users. first is true
// if the template is new, and the caller must start its process.
func (h *Host) templateOf(kind string) (t *template, first bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t = h.templates[kind]
	if t == nil || t.retired {
		first = true
		t = &template{kind: kind, created: time.Now(), ready: make(chan struct{}), previous: t}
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

// startTemplate starts the template process and waits until it has loaded. It then sets t.proc. If the
// process exits instead, or begins to work without becoming a template, startTemplate returns it to
// be used as the process that s describes.
func (h *Host) startTemplate(ctx context.Context, t *template, s Spec) (*Proc, error) {
	defer close(t.ready)
	if s.Loading != nil {
		s.Loading()
	}
	if err := t.awaitPrevious(ctx); err != nil {
		t.theirs.Close()
		return nil, fmt.Errorf("osproc: start %q: %w", s.Command[0], err)
	}
	p, err := h.start(ctx, &s, t)
	t.theirs.Close()
	if err != nil {
		return nil, err
	}
	if !t.awaitLoaded(ctx, p) {
		return p, nil
	}
	if s.TemplateLog != nil {
		p.sink.redirect(s.TemplateLog(p.pid))
	}
	t.proc = p
	// Goroutines: one for each template, which ends when the template process has exited.
	go h.cleanUpAfter(t)
	return nil, nil
}

// awaitPrevious waits until the template that t replaces has exited, because the application may
// need its ports.
func (t *template) awaitPrevious(ctx context.Context) error {
	old := t.previous
	t.previous = nil
	if old == nil {
		return nil
	}
	if err := old.await(ctx); err != nil || old.proc == nil {
		return err
	}
	select {
	case <-old.proc.Done():
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// awaitLoaded reports whether p has loaded and become a template. It returns false if p has exited,
// has closed the control socket or has written to its Out, or if ctx has ended.
func (t *template) awaitLoaded(ctx context.Context, p *Proc) bool {
	fds := []unix.PollFd{{Fd: descriptor(t.control), Events: unix.POLLIN}, {Fd: -1, Events: unix.POLLIN}}
	if p.Out != nil {
		fds[1].Fd = descriptor(p.Out)
	}
	for ctx.Err() == nil {
		if n, _ := unix.Poll(fds, 100); n > 0 { // the only expected error is EINTR
			break
		}
		select {
		case <-p.Done(): // a descendant holds its descriptors open
			return false
		default:
		}
	}
	if fds[0].Revents == 0 {
		return false
	}
	n, err := t.control.Read(make([]byte, 64))
	return n > 0 && err == nil
}

// descriptor returns the number of an open descriptor, or -1. Unlike Fd, it does not switch the
// descriptor to blocking mode.
func descriptor(c syscall.Conn) int32 {
	number := int32(-1)
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { number = int32(fd) }) // fails only if it is closed
	}
	return number
}

// cleanUpAfter retires a template when its process has exited, and closes the pipes if no caller of
// Start has received them.
func (h *Host) cleanUpAfter(t *template) {
	<-t.proc.Done()
	h.retire(t)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.templates[t.kind] == t {
		delete(h.templates, t.kind)
	}
	if !t.taken {
		for _, f := range []*os.File{t.proc.In, t.proc.Out, t.proc.Stdin} {
			f.Close() // Close is safe on a nil *os.File
		}
	}
}

// await waits until t.proc has its final value.
func (t *template) await(ctx context.Context) error {
	select {
	case <-t.ready:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// startFrom waits until the template is ready, and asks it for the process that s describes. It also
// waits for one that is too old, because retiring a template that is loading would fail another worker's start.
func (h *Host) startFrom(ctx context.Context, t *template, s Spec, isTooOld bool) (*Proc, error) {
	select {
	case <-t.ready:
	default:
		if s.Waiting != nil {
			s.Waiting()
		}
	}
	if err := t.await(ctx); err != nil {
		return nil, err
	}
	if t.proc == nil || isTooOld {
		return nil, errNoTemplate
	}
	if s.Main {
		return h.take(t, &s)
	}
	forking, cancel := context.WithTimeout(ctx, templateHangs)
	defer cancel()
	p, err := h.copy(forking, t, &s)
	if err != nil && ctx.Err() == nil && forking.Err() != nil {
		t.proc.Kill()
	}
	return p, err
}

// take returns the template process itself. The process leaves the forking to a child, and begins to
// use its pipes. It remains a user of the template until it exits.
func (h *Host) take(t *template, s *Spec) (*Proc, error) {
	h.mu.Lock()
	usable := !t.taken && !t.retired
	t.taken = t.taken || usable
	h.mu.Unlock()
	if !usable {
		return nil, errNoTemplate
	}
	t.proc.sink.redirect(s.Log.Func)
	if t.requestFork(append(s.Own, templateMain), nil) != nil {
		t.proc.Kill() // the caller sees its exit
	}
	return t.proc, nil
}

// copy requests a fork on t's control socket and registers the new process before that starts to run.
func (h *Host) copy(ctx context.Context, t *template, s *Spec) (*Proc, error) {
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
	p.template = t
	err = t.requestFork(append(s.Own, markName+"="+p.mark), append(pl.files, theirs.Fd()))
	pl.closeTheirs()
	theirs.Close()
	if err == nil {
		stop := context.AfterFunc(ctx, func() { _ = handshake.SetReadDeadline(time.Now()) })
		err = h.receive(p, handshake, s)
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
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	_, _, err = t.control.WriteMsgUnix(text, rights, nil)
	return err
}

// receive reads the PID that a newly forked process reports, and registers the process.
func (h *Host) receive(p *Proc, handshake *net.UnixConn, s *Spec) error {
	text := make([]byte, 64)
	n, err := handshake.Read(text)
	if err != nil {
		return fmt.Errorf("the template process did not fork a worker: %w", err)
	}
	pid, err := strconv.Atoi(string(text[:n]))
	if err != nil {
		return fmt.Errorf("the template process did not fork a worker: %w", err)
	}
	if err = p.attachForked(pid, s); err == nil {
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
func (p *Proc) attachForked(pid int, s *Spec) (err error) {
	if p.session, err = unix.Getsid(pid); err != nil {
		return err
	}
	if p.pidfdNumber, err = unix.PidfdOpen(pid, 0); err != nil {
		return err
	}
	if err := p.attach(pid); err != nil || p.scope != ScopeCgroup {
		return err
	}
	return p.moveForked(s, pid)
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
	if t.retired {
		return
	}
	t.retired = true
	_ = t.control.Close() // nothing is left to write
	time.AfterFunc(templateExit, func() {
		<-t.ready
		if t.proc != nil {
			t.proc.Kill()
		}
	})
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

// redirect sends the following lines to f.
func (s *sink) redirect(f func(Line)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.Func = f
}
