package mwp_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// sdk is a worker written with one of the SDKs; see testdata/workers.
type sdk struct {
	name    string
	command []string
	cancel  bool // it can be cancelled
}

func sdks() []sdk {
	return []sdk{
		{name: "python", command: []string{"python3", "worker.py"}, cancel: true},
		{name: "node", command: []string{"node", "worker.js"}, cancel: true},
		{name: "dash", command: []string{"dash", "worker.sh"}},
		{name: "bash", command: []string{"bash", "worker.sh"}},
		{name: "posix", command: []string{"dash", "worker.sh", "/none"}},
	}
}

// peer is a running worker, for which the test acts as the supervisor.
type peer struct {
	*mwp.Reader
	*mwp.Writer
	session mwp.Session
	in      *os.File // what the worker reads
	cmd     *exec.Cmd
	inodes  []string // inodes of the protocol pipes
	stdout  *bytes.Buffer
	exited  chan error // buffered; receives a value when the worker has exited
}

// start starts a worker.
func start(tb testing.TB, s sdk) *peer {
	tb.Helper()
	program := testenv.Program(tb, s.command[0])
	root, err := filepath.Abs("../../sdk")
	if err != nil {
		tb.Fatal(err)
	}
	theirIn, in := pipe(tb)
	out, theirOut := pipe(tb)
	p := &peer{
		Reader: mwp.NewReader(out, mwp.Limits{}), Writer: mwp.NewWriter(in, mwp.Limits{}),
		in: in, stdout: &bytes.Buffer{}, exited: make(chan error, 1),
	}
	p.cmd = exec.Command(program, append([]string{filepath.Join("testdata/workers", s.command[1])}, s.command[2:]...)...)
	p.cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "MAGNE_SDK=" + root, "PYTHONPATH=" + filepath.Join(root, "python"),
		"PYTHONDONTWRITEBYTECODE=1", "TMPDIR=" + tb.TempDir(), mwp.EnvProto + "=1", mwp.EnvFdIn + "=3", mwp.EnvFdOut + "=4",
	}
	p.cmd.ExtraFiles = []*os.File{theirIn, theirOut}
	p.cmd.Stdout, p.cmd.Stderr = p.stdout, outputOf(tb)
	p.inodes = []string{inode(tb, theirIn), inode(tb, theirOut)}
	if err := p.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	theirIn.Close()
	theirOut.Close()
	go func() { p.exited <- p.cmd.Wait() }()
	tb.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		in.Close()
		out.Close()
	})
	if err := errors.Join(out.SetReadDeadline(time.Now().Add(testenv.Timeout)), in.SetWriteDeadline(time.Now().Add(testenv.Timeout))); err != nil {
		tb.Fatal(err)
	}
	return p
}

// outputOf returns a writer for the test's log. A child of a killed worker may still write to it after the
// test has ended, at which tb.Output would panic.
func outputOf(tb testing.TB) io.Writer {
	tb.Helper()
	r, w := io.Pipe()
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(tb.Output(), r) })
	tb.Cleanup(func() {
		w.Close()
		copying.Wait()
	})
	return w
}

func pipe(tb testing.TB) (r, w *os.File) {
	tb.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		tb.Fatal(err)
	}
	return r, w
}

// inode names a pipe as /proc does.
func inode(tb testing.TB, f *os.File) string {
	tb.Helper()
	info, err := f.Stat()
	if err != nil {
		tb.Fatal(err)
	}
	return fmt.Sprintf("pipe:[%d]", info.Sys().(*syscall.Stat_t).Ino)
}

// next returns the next frame, which must be a legal one.
func (p *peer) next(tb testing.TB) mwp.Frame {
	tb.Helper()
	f, err := p.Next()
	if err != nil {
		tb.Fatal(err)
	}
	if _, err := p.session.Receive(&f); err != nil {
		tb.Fatal(err)
	}
	return f
}

func (p *peer) write(tb testing.TB, f mwp.Frame) {
	tb.Helper()
	if err := p.Write(&f); err != nil {
		tb.Fatal(err)
	}
}

// hello does the handshake and returns the worker's hello.
func (p *peer) hello(tb testing.TB) mwp.Frame {
	tb.Helper()
	f := p.next(tb)
	for f.Type == mwp.Step {
		f = p.next(tb)
	}
	if err := mwp.CheckHello(&f, []string{"nothing", "echo", "raw"}); err != nil {
		tb.Fatal(err)
	}
	p.write(tb, mwp.Frame{Type: mwp.Welcome, Proto: 1, Slot: "test/1", MaxHeader: 65536, MaxBody: 16 << 20, Concurrency: 1})
	return f
}

// task sends a task with either JSON arguments or a raw body.
func (p *peer) task(tb testing.TB, name, args string, body []byte) uint64 {
	tb.Helper()
	f := mwp.Frame{
		Type: mwp.Task, ID: p.session.Issue(), Name: name, Attempt: 1, Deadline: time.Minute,
		Header: map[string]string{"id": "7", "len": "9", "name": "x", "t": "drain"}, Body: body,
	}
	if body == nil {
		f.ContentType, f.Body = "application/json", mwp.AppendArgs(nil, []byte(args), nil)
	}
	p.write(tb, f)
	return f.ID
}

// exit waits for a worker that was told to stop, and expects exit status 0.
func (p *peer) exit(tb testing.TB) {
	tb.Helper()
	select {
	case err := <-p.exited:
		if err != nil {
			tb.Errorf("worker: %v", err)
		}
	case <-time.After(testenv.Timeout):
		tb.Error("the worker does not exit")
	}
}

func eachSDK(t *testing.T, f func(t *testing.T, s sdk, p *peer)) {
	for _, s := range sdks() {
		t.Run(s.name, func(t *testing.T) { f(t, s, start(t, s)) })
	}
}

func TestSDKHandshake(t *testing.T) {
	eachSDK(t, func(t *testing.T, s sdk, p *peer) {
		if f := p.next(t); f.Type != mwp.Step || f.Message != "importing" {
			t.Errorf("got %s, want a step", show(&f))
		}
		hello := p.hello(t)
		if hello.PID != p.cmd.Process.Pid || hello.SDK == "" || hello.Concurrency != 1 {
			t.Errorf("hello: %s", show(&hello))
		}
		if got := slices.Contains(hello.Caps, mwp.CapCancel); got != s.cancel {
			t.Errorf("caps %v, want cancel: %v", hello.Caps, s.cancel)
		}
		p.in.Close() // the supervisor is gone
		p.exit(t)
	})
}

func TestSDKResults(t *testing.T) {
	blob := make([]byte, 300_000)
	for i := range blob {
		blob[i] = byte(i * 7 / 3)
	}
	eachSDK(t, func(t *testing.T, _ sdk, p *peer) {
		p.hello(t)
		for _, want := range []mwp.Frame{
			{Type: mwp.OK, Body: []byte(`["a",1]`)},
			{Type: mwp.OK, Body: blob},
			{Type: mwp.OK},
		} {
			switch {
			case want.Body == nil:
				want.ID = p.task(t, "nothing", "", nil)
			case len(want.Body) < 100:
				want.ID = p.task(t, "echo", string(want.Body), nil)
			default:
				want.ID = p.task(t, "raw", "", want.Body)
			}
			if got := p.next(t); equal(want, got) != "" {
				t.Errorf("task %d: got %s %d with %d bytes", want.ID, got.Type, got.ID, len(got.Body))
			}
		}
	})
}

func TestSDKOutcomes(t *testing.T) {
	eachSDK(t, func(t *testing.T, _ sdk, p *peer) {
		p.hello(t)
		for _, want := range []struct {
			task string
			typ  mwp.Type
			perm bool
			msg  string // empty: whatever the language says
		}{
			{task: "fail", typ: mwp.Error},
			{task: "discard", typ: mwp.Error, perm: true},
			{task: "retry", typ: mwp.Retry, msg: "rate limited"},
			{task: "nobody", typ: mwp.Error, perm: true},
			{task: "nothing", typ: mwp.OK},
		} {
			id := p.task(t, want.task, "", nil)
			f := p.next(t)
			if f.Type != want.typ || f.ID != id || f.Permanent != want.perm || want.msg != "" && f.Message != want.msg {
				t.Errorf("%s: got %s", want.task, show(&f))
			}
			if f.Type == mwp.Retry && f.After != 5*time.Second || f.Type == mwp.Error && (f.Kind == "" || f.Message == "") {
				t.Errorf("%s: got %s", want.task, show(&f))
			}
		}
	})
}

// TestSDKStdout checks that a task's output goes only to the log, and that progress and log frames
// carry the task's id.
func TestSDKStdout(t *testing.T) {
	eachSDK(t, func(t *testing.T, _ sdk, p *peer) {
		p.hello(t)
		id := p.task(t, "talk", "", nil)
		progress, log, ok := p.next(t), p.next(t), p.next(t)
		if want := (mwp.Frame{Type: mwp.Progress, ID: id, Percent: 40, Message: "page 4/10"}); equal(want, progress) != "" {
			t.Errorf("got %s, want %s", show(&progress), show(&want))
		}
		if log.Type != mwp.Log || log.ID != id || log.Level != "warning" || log.Message != `say "hi"` {
			t.Errorf(`got %s, want a log frame for task %d with the level warning and the message say "hi"`, show(&log), id)
		}
		if ok.Type != mwp.OK || ok.ID != id {
			t.Errorf("got %s, want an ok frame for task %d", show(&ok), id)
		}
		p.write(t, mwp.Frame{Type: mwp.Drain, Deadline: time.Second})
		p.exit(t)
		if want := `{"t":"ok","id":1}` + "\n"; p.stdout.String() != want {
			t.Errorf("stdout: got %q, want %q", p.stdout, want)
		}
	})
}

// TestSDKDescriptors checks that a task's child processes do not inherit the protocol pipes.
func TestSDKDescriptors(t *testing.T) {
	eachSDK(t, func(t *testing.T, s sdk, p *peer) {
		if s.name == "posix" {
			t.Skip("not applicable: a shell without /proc has no other way to say how far a task is")
		}
		p.hello(t)
		p.task(t, "fds", "", nil)
		f := p.next(t)
		if !bytes.Contains(f.Body, []byte(" 1 -> ")) {
			t.Fatalf("no list of descriptors: %q", f.Body)
		}
		for _, pipe := range p.inodes {
			if bytes.Contains(f.Body, []byte(pipe)) {
				t.Errorf("a process of a task has %s:\n%s", pipe, f.Body)
			}
		}
	})
}

// TestSDKControl checks a ping to an idle worker, unknown frame types, and draining.
func TestSDKControl(t *testing.T) {
	eachSDK(t, func(t *testing.T, _ sdk, p *peer) {
		p.hello(t)
		if _, err := io.WriteString(p.in, `{"t":"shiny","id":"x","len":11}`+"\n{\"t\":\"drain"); err != nil {
			t.Fatal(err)
		}
		p.write(t, mwp.Frame{Type: mwp.Cancel, ID: 99, Reason: "revoked"})
		p.write(t, mwp.Frame{Type: mwp.Ping, N: 5})
		if f := p.next(t); f.Type != mwp.Pong || f.N != 5 {
			t.Errorf("got %s, want a pong", show(&f))
		}
		id := p.task(t, "nothing", "", nil)
		last := mwp.AppendHeader(nil, &mwp.Frame{Type: mwp.Drain, Deadline: time.Second})
		last = mwp.AppendHeader(last, &mwp.Frame{Type: mwp.Task, ID: p.session.Issue(), Name: "nothing"}) // too late
		if _, err := p.in.Write(last); err != nil {
			t.Fatal(err)
		}
		if f := p.next(t); f.Type != mwp.OK || f.ID != id {
			t.Errorf("got %s, want ok", show(&f))
		}
		p.exit(t)
		if f, err := p.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("after the drain: %s %v", show(&f), err)
		}
	})
}

func TestSDKCancel(t *testing.T) {
	eachSDK(t, func(t *testing.T, s sdk, p *peer) {
		if !s.cancel {
			t.Skip("not applicable: this SDK has no cancel")
		}
		hello := p.hello(t)
		id := p.task(t, "hang", "", nil)
		if f := p.next(t); f.Type != mwp.Progress {
			t.Fatalf("got %s, want a progress frame", show(&f))
		}
		p.write(t, mwp.Frame{Type: mwp.Cancel, ID: id, Reason: "timeout"})
		if slices.Contains(hello.Caps, mwp.CapCancelSignal) {
			if err := p.cmd.Process.Signal(syscall.SIGUSR1); err != nil {
				t.Fatal(err)
			}
		}
		if f := p.next(t); f.Type != mwp.Error || f.ID != id || f.Kind != "Cancelled" || f.Message != "timeout" {
			t.Errorf("got %s, want an error frame for task %d with the kind Cancelled and the message timeout", show(&f), id)
		}
		id = p.task(t, "nothing", "", nil)
		if f := p.next(t); f.Type != mwp.OK || f.ID != id {
			t.Errorf("the task after it: %s", show(&f))
		}
	})
}

// TestSDKByHand checks that a worker that is run from a shell explains what it is.
func TestSDKByHand(t *testing.T) {
	for _, s := range sdks() {
		t.Run(s.name, func(t *testing.T) {
			p := start(t, s) // for the interpreter and its environment
			cmd := exec.Command(p.cmd.Path, p.cmd.Args[1:]...)
			for _, kv := range p.cmd.Env {
				if !strings.HasPrefix(kv, mwp.EnvProto) {
					cmd.Env = append(cmd.Env, kv)
				}
			}
			out, err := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != 1 || !bytes.Contains(out, []byte("magne-actors run")) {
				t.Errorf("got %v and %q, want status 1 and a hint", err, out)
			}
		})
	}
}
