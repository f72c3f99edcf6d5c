package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"time"

	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// A process has three goroutines beside its actor: one waits for its end, one
// reads what it says, one writes. They tell the actor, and end with the process.

var (
	errFull   = errors.New("it does not read what it is told")
	errLoads  = errors.New("another process loads what they share")
	errGoexit = errors.New("runtime.Goexit ended the goroutine")
)

// said is a frame on its way to the actor. It is of the credit, and nobody keeps it.
type said struct {
	from *child
	evFrame
}

// beside runs f on a goroutine of its own. If f fails, which would be a mistake in
// here, failed is called instead of taking down the program.
func beside(f func(), failed func(error)) {
	// Goroutines: the life, the reader and the writer of one process; end with it. A
	// panic or Goexit ends the process.
	go guard.Call(f, func(value any) {
		err := errGoexit
		if value != nil {
			err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
		}
		failed(err)
	})
}

// start starts the process, which the actor hears of.
func (c *child) start() {
	beside(c.live, func(err error) {
		c.cancel()
		if p := c.proc.Load(); p != nil {
			p.Kill()
		}
		c.in.tell(evUnborn{c.key, err})
	})
}

// live is the life of a process. The actor is told of the end last, when it has been
// told all that the process had said.
func (c *child) live() {
	defer c.cancel()
	p, err := start(c.ctx, c.opts.Host, c.spec(), func(err error) {
		c.log.Warn("a worker process cannot be started now, and is tried again: raise the limit of open files, or of processes", "err", err)
		c.in.tell(evWaits{c.key, err})
	})
	if err != nil {
		c.in.tell(evUnborn{c.key, err})
		return
	}
	c.lines.started(p.PID())
	c.proc.Store(p)
	stop := context.AfterFunc(c.ctx, p.Kill)
	defer stop()
	c.in.tell(evSpawned{c.key})
	read, written := make(chan struct{}), make(chan struct{})
	beside(func() { defer close(read); c.read(&replyPipe{file: p.Out}) }, func(err error) { c.in.tell(evClosed{c.key, err}) })
	log := &sent{w: p.In}
	beside(func() { defer close(written); c.write(p, log) }, func(err error) { c.in.tell(evBroken{key: c.key, err: err}) })
	<-p.Done()
	close(c.dead)
	// All that had the pipe are dead, unless Spec.Scope lets them live.
	_ = p.Out.SetReadDeadline(time.Now().Add(readAfterExit))
	<-read
	unread := p.Unread()
	p.In.Close()
	<-written
	p.Out.Close()
	exit := c.redact.exit(p.Exit())
	c.lines.leftOut(exit.Dropped, int64(p.PID()))
	c.in.tell(evExited{c.key, exit, log.from(unread)})
}

const (
	// readAfterExit is how long the reader waits for a pipe that another process keeps open.
	readAfterExit = 100 * time.Millisecond
	// maxExtensions ends the reading if such a process keeps writing.
	maxExtensions = 32
)

// replyPipe reads the frames of a process. After the deadline a read fails even if the pipe has
// data, so a reader that was delayed tries again with a new deadline. Otherwise the last replies
// of a process would be lost, and their tasks would run again.
type replyPipe struct {
	file       *os.File
	extensions int
}

func (r *replyPipe) Read(b []byte) (int, error) {
	n, err := r.file.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) && r.extensions < maxExtensions {
		r.extensions++
		_ = r.file.SetReadDeadline(time.Now().Add(readAfterExit))
		return r.file.Read(b)
	}
	return n, err
}

// read passes on what the process says, until it says no more.
func (c *child) read(pipe io.Reader) {
	r := mwp.NewReader(pipe, mwp.Limits{MaxBody: c.opts.MaxBody})
	logs := c.newFrameLog()
	defer logs.leftOut()
	greeted := false
	for {
		f, err := r.Next()
		if err != nil {
			c.in.tell(evClosed{c.key, c.readError(err)})
			return
		}
		c.clean(&f)
		if f.Type == mwp.Log && greeted {
			logs.write(&f)
		}
		if f.Type == mwp.Send {
			c.takeJob(&f)
		}
		greeted = greeted || f.Type == mwp.Hello
		room := c.room()
		if room == nil {
			return
		}
		*room = f
		c.in.tell(said{c, evFrame{c.key, room}})
	}
}

// room blocks until the actor has some for a frame; nil if it is gone.
func (c *child) room() *mwp.Frame {
	select {
	case room := <-c.credit: // quicker than to wait for two
		return room
	default:
	}
	select {
	case room := <-c.credit:
		return room
	case <-c.in.gone:
		return nil
	}
}

// readError is nil for a pipe that was closed between two frames.
func (c *child) readError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	if v, ok := errors.AsType[*mwp.ProtocolError](err); ok {
		return &mwp.ProtocolError{What: c.redact.text(v.What), Head: []byte(c.redact.text(string(v.Head))), Err: v.Err}
	}
	return err
}

// clean takes secrets out of what a process says for people.
func (c *child) clean(f *mwp.Frame) {
	if len(c.redact.words) == 0 {
		return
	}
	f.Message, f.Kind, f.Reason = c.redact.text(f.Message), c.redact.text(f.Kind), c.redact.text(f.Reason)
	if f.Type == mwp.Error {
		f.Body = []byte(c.redact.text(string(f.Body)))
	}
}

// sent knows where in its pipe the last tasks end that were written to a process.
type sent struct {
	w     io.Writer
	bytes int64
	tasks []sentTask
}

type sentTask struct {
	id  uint64
	end int64
}

func (s *sent) Write(data []byte) (int, error) {
	n, err := s.w.Write(data)
	s.bytes += int64(n)
	return n, err
}

// note is called when a frame has been written. A process has no more open tasks than most.
func (s *sent) note(f *mwp.Frame, most int) {
	if f.Type == mwp.Task {
		s.tasks = append(s.tasks[max(0, len(s.tasks)+1-most):], sentTask{f.ID, s.bytes})
	}
}

// from is the first task of which the process has left something unread, so that it cannot
// have begun; 0: none.
func (s *sent) from(unread int64) uint64 {
	for _, t := range s.tasks {
		if t.end > s.bytes-unread {
			return t.id
		}
	}
	return 0
}

// write writes what is queued until the process is dead or reads no more.
func (c *child) write(p *osproc.Proc, log *sent) {
	w := mwp.NewWriter(log, mwp.Limits{MaxBody: c.opts.MaxBody})
	for {
		select {
		case o := <-c.out:
			if o.frame == nil {
				c.in.tell(evTakenBack{c.key, c.takeBack(p, log)})
				continue
			}
			if !c.writeOne(p, w, o) {
				return
			}
			log.note(o.frame, c.opts.Pipeline+c.opts.Ahead)
		case <-c.dead:
			return
		}
	}
}

// takeBack empties the pipe and returns the tasks that were in it. Other frames are written again.
func (c *child) takeBack(p *osproc.Proc, log *sent) (ids []uint64) {
	for _, packet := range p.TakeBack() {
		f, err := mwp.NewReader(bytes.NewReader(packet), mwp.Limits{}).Next()
		if err == nil && f.Type == mwp.Task {
			ids = append(ids, f.ID)
			continue
		}
		_ = p.In.SetWriteDeadline(time.Now().Add(c.opts.WriteTimeout))
		_, _ = log.Write(packet) // the next frame would fail as well
	}
	return ids
}

func (c *child) writeOne(p *osproc.Proc, w *mwp.Writer, o outgoing) bool {
	_ = p.In.SetWriteDeadline(time.Now().Add(c.opts.WriteTimeout)) // a pipe has them
	err := w.Write(o.frame)
	id := uint64(0)
	if o.frame.Type == mwp.Task {
		id = o.frame.ID
	}
	switch {
	case err == nil:
		if o.signal != 0 {
			_ = p.Signal(o.signal) // it is dead, or it works
		}
		return true
	case errors.Is(err, mwp.ErrTooLarge):
		if id != 0 {
			c.in.tell(evRefused{c.key, id, err})
		}
		return true
	default:
		c.in.tell(evBroken{c.key, id, errors.Is(err, os.ErrDeadlineExceeded), err})
		return false
	}
}

// report logs the end of a process, unless the slot ends with it: then the error
// goes to the supervisor, who logs it.
func (c *child) report(a Autopsy, asked, fatal bool) {
	attrs := []slog.Attr{slog.Int("pid", a.Exit.PID), slog.Int64("generation", c.generation), slog.String("exit", a.line())}
	switch {
	case asked:
		c.log.LogAttrs(c.ctx, slog.LevelInfo, "worker process ended", attrs...)
	case !fatal:
		if a.Task != "" {
			attrs = append(attrs, slog.String("task_id", a.Task))
		}
		c.log.LogAttrs(c.ctx, slog.LevelWarn, "worker process lost", attrs...)
	}
}
