package workercheck

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/task"
)

// worker is a worker process under test.
type worker struct {
	s       *script
	p       *osproc.Proc
	r       *mwp.Reader
	w       *mwp.Writer
	session mwp.Session
	hello   mwp.Frame
	took    time.Duration // time from the start to the hello
	printed []string      // lines of stdout; read only after the process has exited
	pings   uint64
}

// start starts a worker process and performs the handshake.
func (s *script) start() (*worker, error) {
	w := &worker{s: s}
	spec := s.spec()
	in := mwp.FdIn
	out := mwp.FdOut
	spec.Transport = osproc.Frames
	if s.o.Stdio {
		spec.Transport = osproc.Stdio
		in = 0
		out = 1
	}
	spec.Env = append(spec.Env,
		fmt.Sprintf("%s=%d", mwp.EnvProto, mwp.Proto), fmt.Sprintf("%s=%d", mwp.EnvFdIn, in), fmt.Sprintf("%s=%d", mwp.EnvFdOut, out),
		mwp.EnvPool+"=check", mwp.EnvSlot+"=check/1", mwp.EnvGen+"=1", mwp.EnvCookie+"=check")
	spec.Log = osproc.Log{Func: w.print}
	spec.Fallback = true
	var err error
	began := time.Now()
	if w.p, err = s.host.Start(s.ctx, spec); err != nil {
		return nil, err
	}
	if err := w.handshake(); err != nil {
		err = w.explainStart(err)
		w.end()
		return nil, err
	}
	w.took = time.Since(began)
	return w, nil
}

// spec returns how to start the worker without the protocol's environment variables, as a user would
// from a shell.
func (s *script) spec() osproc.Spec {
	return osproc.Spec{Command: s.o.Command, Dir: s.o.Dir, Env: withoutOurs(s.o.Env)}
}

// withoutOurs removes the protocol's variables from an environment.
func withoutOurs(env []string) []string {
	ours := []string{mwp.EnvProto, mwp.EnvFdIn, mwp.EnvFdOut, mwp.EnvPool, mwp.EnvSlot, mwp.EnvGen, mwp.EnvCookie, osproc.EnvSocket, osproc.EnvInode}
	return slices.DeleteFunc(slices.Clone(env), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return slices.Contains(ours, name)
	})
}

// print is called for one line at a time.
func (w *worker) print(line osproc.Line) {
	if line.Stream == osproc.Stdout && len(w.printed) < 1000 {
		w.printed = append(w.printed, line.Text)
	}
}

func (w *worker) handshake() error {
	until := w.deadline()
	if err := w.p.Connect(until); err != nil {
		return err
	}
	w.r = mwp.NewReader(w.p.Out, mwp.Limits{})
	w.w = mwp.NewWriter(w.p.In, mwp.Limits{})
	f, err := w.next(until)
	for err == nil && f.Type == mwp.Step {
		f, err = w.next(until)
	}
	if err != nil {
		return err
	}
	if err := mwp.CheckHello(&f, nil); err != nil {
		return err
	}
	w.hello = f
	return w.write(&mwp.Frame{
		Type: mwp.Welcome, Proto: mwp.Proto, Slot: "check/1", MaxHeader: 64 << 10, MaxBody: 16 << 20, Caps: []string{mwp.CapSend},
		Beat: time.Second, Concurrency: f.Concurrency,
	})
}

// next reads and validates the next frame, which must arrive before until. It refuses a request for a step,
// so that the task replies. After an error the worker is unusable.
// A caller that skips frames must use one deadline for all calls, because heartbeats
// keep arriving as long as the worker lives.
func (w *worker) next(until time.Time) (mwp.Frame, error) {
	if err := w.p.Out.SetReadDeadline(until); err != nil {
		return mwp.Frame{}, err
	}
	f, err := w.r.Next()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return f, fmt.Errorf("nothing within %v", w.s.o.Timeout)
	case errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return f, errEnd
	case err != nil:
		return f, err
	}
	if _, err = w.session.Receive(&f); err == nil && f.Type == mwp.Request {
		err = w.write(mwp.NewResponse(f.ID, f.N, nil, task.Retry(errors.New("worker check runs no steps"), 0)))
	}
	return f, err
}

// errEnd means that the worker has closed a protocol pipe.
var errEnd = errors.New("the worker has closed its pipe")

func (w *worker) deadline() time.Time {
	end := time.Now().Add(w.s.o.Timeout)
	if d, ok := w.s.ctx.Deadline(); ok && d.Before(end) {
		return d
	}
	return end
}

func (w *worker) write(f *mwp.Frame) error {
	return w.writing(func() error { return w.w.Write(f) })
}

// writeRaw writes raw bytes, for frames that mwp.Writer cannot produce.
func (w *worker) writeRaw(text string) error {
	return w.writing(func() error {
		_, err := io.WriteString(w.p.In, text)
		return err
	})
}

func (w *worker) writing(f func() error) error {
	if err := w.p.In.SetWriteDeadline(w.deadline()); err != nil {
		return err
	}
	err := f()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("the worker has not read for %v", w.s.o.Timeout)
	case errors.Is(err, syscall.EPIPE):
		return errEnd
	default:
		return err
	}
}

// send sends a task and returns its id.
func (w *worker) send(name, contentType string, body []byte) (uint64, error) {
	f := &mwp.Frame{
		Type: mwp.Task, ID: w.session.Issue(), Name: name, Attempt: 1, Deadline: w.s.o.Timeout, ContentType: contentType,
		Header: map[string]string{"id": "7", "len": "9", "name": "x", "t": "drain"}, Body: body, // these headers catch parsers that only search for a key
	}
	return f.ID, w.write(f)
}

// sendTask sends the task of the check.
func (w *worker) sendTask() (uint64, error) {
	return w.send(w.s.task(), "application/json", w.s.body)
}

// reply returns the next reply to a task, skipping other frames.
func (w *worker) reply() (mwp.Frame, error) {
	until := w.deadline()
	for others := 0; ; others++ {
		f, err := w.next(until)
		switch {
		case err != nil && others > 0 && !time.Now().Before(until):
			return f, fmt.Errorf("no reply within %v, only beats and the like; --task names another task, --idle-timeout is how long it may take", w.s.o.Timeout)
		case err != nil:
			return f, err
		}
		switch f.Type {
		case mwp.OK, mwp.Error, mwp.Retry:
			return f, nil
		default: // progress, a log and the like
		}
	}
}

// quiet checks that the worker sends no further reply: it pings the worker and expects the pong, with
// no reply before it.
func (w *worker) quiet() error {
	if w.s.ignoresPings {
		return nil
	}
	w.pings++
	if err := w.write(&mwp.Frame{Type: mwp.Ping, N: w.pings}); err != nil {
		return err
	}
	until := w.deadline()
	for {
		f, err := w.next(until)
		switch {
		case err != nil:
			return fmt.Errorf("it should answer a ping: %w", err)
		case f.Type == mwp.Pong && f.N == w.pings:
			return nil
		case f.Type == mwp.Pong:
			return fmt.Errorf("a pong has n %d, the ping %d", f.N, w.pings)
		}
	}
}

// exit waits for the end of a worker that was told to finish.
func (w *worker) exit() (osproc.Exit, error) {
	timer := time.NewTimer(time.Until(w.deadline()))
	defer timer.Stop()
	select {
	case <-w.p.Done():
		return w.p.Exit(), nil
	case <-timer.C:
		return osproc.Exit{}, fmt.Errorf("it still runs after %v", w.s.o.Timeout)
	case <-w.s.ctx.Done():
		return osproc.Exit{}, w.s.ctx.Err()
	}
}

// end kills the worker, waits for it to exit and closes its pipes.
func (w *worker) end() {
	w.p.Kill()
	<-w.p.Done()
	w.p.In.Close()
	w.p.Out.Close()
}
