package process

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// Goroutines: each process has three. One waits for its exit, one reads its frames and one writes frames
// to it. They send events to the slot's actor, and end with the process. A panic in one of them gets the
// process killed.

var (
	errFull  = errors.New("the worker is not reading from its pipe")
	errLoads = errors.New("the process that this worker will be forked from is still loading the application")
)

// frameReceived carries a frame to the actor. The frame is a buffer from child.credit that will be
// reused, so the actor must not keep it.
type frameReceived struct {
	from *child
	evFrame
}

// start starts the process in the background. The actor gets evSpawned or evSpawnFailed.
func (c *child) start() {
	guard.Go(c.run, func(err error) {
		c.cancel()
		if p := c.proc.Load(); p != nil {
			p.Kill()
		}
		c.in.notify(evSpawnFailed{c.key, err})
	})
}

// run starts the process, waits for it to exit and cleans up. It sends evExited last, after all the
// frames that the process wrote.
func (c *child) run() {
	defer c.cancel()
	p, err := start(c.ctx, c.opts.Host, c.spec(), func(err error) {
		c.log.Warn("a worker process cannot be started now and will be retried; raise the limit on open files or processes", "err", err)
		c.in.notify(evStartDelayed{c.key, err})
	})
	if err != nil {
		c.in.notify(evSpawnFailed{c.key, err})
		return
	}
	c.lines.started(p.PID())
	c.proc.Store(p)
	stop := context.AfterFunc(c.ctx, p.Kill)
	defer stop()
	c.in.notify(evSpawned{c.key})
	if err := p.Connect(time.Time{}); err != nil { // the actor enforces the start timeout
		c.in.notify(evClosed{c.key, err})
	}
	read := make(chan struct{})
	written := make(chan struct{})
	guard.Go(func() { defer close(read); c.read(&osproc.PipeReader{File: p.Out}) }, func(err error) { c.in.notify(evClosed{c.key, err}) })
	log := new(pipeWriter)
	log.w = timedWriter{p.In, c.opts.WriteTimeout, func(written int) bool {
		return c.tasks.hasUpTo(log.lastRead(p.Unread() - int64(written)))
	}}
	guard.Go(func() { defer close(written); c.write(p, log) }, func(err error) { c.in.notify(evBroken{key: c.key, err: err}) })
	<-p.Done()
	close(c.dead)
	// With some values of Spec.Scope a descendant may survive and hold the pipe open, so do not wait
	// for EOF forever.
	_ = p.Out.SetReadDeadline(time.Now().Add(osproc.ReadAfterExit))
	<-read
	unread := p.Unread()
	p.In.Close()
	<-written
	p.Out.Close()
	exit := c.redact.exit(p.Exit())
	c.lines.reportDropped(exit.Dropped, int64(p.PID()))
	c.in.notify(evExited{c.key, exit, log.firstUnread(unread)})
}

// read forwards the frames of the process to the actor, until EOF or an error.
func (c *child) read(pipe io.Reader) {
	r := mwp.NewReader(pipe, mwp.Limits{MaxBody: c.opts.MaxBody})
	logs := c.newFrameLog()
	defer logs.reportDropped()
	greeted := false
	for {
		f, err := r.Next()
		if err != nil {
			c.in.notify(evClosed{c.key, c.readError(err)})
			return
		}
		c.redactFrame(&f)
		if f.Type == mwp.Log && greeted {
			logs.write(&f)
		}
		if f.Type == mwp.Send {
			c.takeJob(&f)
		}
		if f.Type == mwp.Hello {
			greeted = true
			c.announceTerm.Store(slices.Contains(f.Caps, mwp.CapTermSignal))
			c.workerPID.Store(int64(f.PID))
		}
		buf := c.nextBuffer()
		if buf == nil {
			return
		}
		*buf = f
		c.in.notify(frameReceived{c, evFrame{c.key, buf}})
	}
}

// nextBuffer blocks until a frame buffer is free. It returns nil if the actor has exited.
func (c *child) nextBuffer() *mwp.Frame {
	select {
	case buf := <-c.credit:
		return buf
	case <-c.in.gone:
		return nil
	}
}

// readError redacts secrets in a read error. It returns nil if the pipe ended between two frames.
func (c *child) readError(err error) error {
	// The fallback socket reports ECONNRESET if the worker has exited with frames unread.
	if errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.ECONNRESET) {
		return nil
	}
	if v, ok := errors.AsType[*mwp.ProtocolError](err); ok {
		return &mwp.ProtocolError{What: c.redact.text(v.What), Head: []byte(c.redact.text(string(v.Head))), Err: v.Err}
	}
	return err
}

// redactFrame removes secrets from the human-readable fields of a frame.
func (c *child) redactFrame(f *mwp.Frame) {
	if len(c.redact.words) == 0 {
		return
	}
	f.Message = c.redact.text(f.Message)
	f.Kind = c.redact.text(f.Kind)
	f.Reason = c.redact.text(f.Reason)
	if f.Type == mwp.Error {
		f.Body = []byte(c.redact.text(string(f.Body)))
	}
}

// write writes the queued frames until the process exits or stops reading.
func (c *child) write(p *osproc.Proc, log *pipeWriter) {
	w := c.newFrameWriter(log)
	var buffer mwp.Frame
	out := c.out
	usable := true
	handle := func(o outgoing) {
		if o.task != nil {
			o.frame = o.task.build(&buffer)
		}
		if o.frame == nil {
			c.in.notify(evTakenBack{c.key, c.takeBack(p, log)})
			return
		}
		usable = w.write(o)
		if o.frame.Type == mwp.Welcome {
			_, out = c.limits()
		}
	}
	for usable {
		select {
		case o := <-out:
			handle(o)
		case f := <-c.responses:
			for usable && len(out) > 0 { // a large response must not be in the pipe while tasks are taken back
				handle(<-out)
			}
			usable = usable && w.write(outgoing{frame: f})
		case <-c.dead:
			return
		}
	}
}

// takeBack empties the pipe and returns the ids of the tasks that were in it. Frames of other types
// are written back.
func (c *child) takeBack(p *osproc.Proc, log *pipeWriter) (ids []uint64) {
	for _, packet := range p.TakeBack() {
		f, err := mwp.NewReader(bytes.NewReader(packet), mwp.Limits{}).Next()
		if err == nil && f.Type == mwp.Task {
			ids = append(ids, f.ID)
			continue
		}
		_, _ = log.Write(packet) // if this fails, so will the next frame, which reports the error
	}
	return ids
}

// frameWriter writes the frames of one process. Frames that are queued together share a write, which
// saves 2 to 6% of this program's CPU time for empty tasks at concurrency 100.
type frameWriter struct {
	child  *child
	frames *mwp.Writer   // writes to batch
	batch  *bufio.Writer // writes to pipe
	pipe   *pipeWriter
}

func (c *child) newFrameWriter(pipe *pipeWriter) *frameWriter {
	batch := bufio.NewWriterSize(pipe, 16<<10)
	return &frameWriter{c, mwp.NewWriter(batch, mwp.Limits{MaxBody: c.opts.MaxBody}), batch, pipe}
}

// write adds a frame to the batch, and writes the batch unless another frame follows. In packet mode
// each frame needs its own write, so that it can be taken back. write reports whether the pipe is
// still usable.
func (w *frameWriter) write(o outgoing) bool {
	c := w.child
	opts, out := c.limits()
	id := uint64(0)
	if o.frame.Type == mwp.Task {
		id = o.frame.ID
	}
	err := w.frames.Write(o.frame)
	switch {
	case err == nil:
		w.pipe.record(o.frame, w.batch.Buffered(), opts.Pipeline+opts.Ahead)
	case errors.Is(err, mwp.ErrTooLarge):
		if id != 0 {
			c.in.notify(evRefused{c.key, id, err})
		}
		err = nil
	}
	if err == nil && (len(out) == 0 || o.signal != 0 || c.packets.Load()) {
		err = w.batch.Flush()
	}
	if err != nil {
		c.in.notify(evBroken{c.key, cmp.Or(w.pipe.firstUnread(0), id), errors.Is(err, os.ErrDeadlineExceeded), err})
		return false
	}
	if o.signal != 0 {
		c.signal(o.signal)
	}
	return true
}

// report logs the exit of a process. If the exit makes the slot fail, the supervisor logs the error
// instead.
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
