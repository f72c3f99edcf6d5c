package instance

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Environment returns the current environment without the variables that configure magne-actors, and
// with extra added.
func Environment(extra ...string) []string {
	var env []string
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "MAGNE_") && !strings.HasPrefix(kv, "XDG_RUNTIME_DIR=") && !strings.HasPrefix(kv, "AMQP_URL=") {
			env = append(env, kv)
		}
	}
	// The Python programs in testdata use this seed for their random choices.
	env = append(env, fmt.Sprint("TEST_SEED=", testenv.Seed()))
	return append(env, extra...)
}

// Prepare returns a command that runs program in dir with a clean environment. On Linux the process
// is killed if the test binary dies.
func Prepare(dir, program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Env = Environment()
	cmd.SysProcAttr = killWithParent()
	return cmd
}

// Output collects what a process writes.
type Output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *Output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Tail returns the last 8000 bytes of the output, for failure messages.
func (o *Output) Tail() string {
	s := o.String()
	return s[max(0, len(s)-8000):]
}

// Process is a program that a test has started.
type Process struct {
	T              testing.TB
	Cmd            *exec.Cmd
	Stdout, Stderr *Output
	Exited         chan struct{} // closed when the process has exited and Code is set
	Code           int           // exit code; -1 if a signal killed the process
	Panics         bool          // the handlers panic on purpose, so a logged panic does not fail the test
}

// By default a binary built with -race sleeps for a second at exit, to detect races in its remaining
// goroutines. Short commands have none and skip the sleep; an instance gets 100 ms.
const (
	raceCommand  = "GORACE=atexit_sleep_ms=0"
	raceInstance = "GORACE=atexit_sleep_ms=100"
)

// Spawn starts magne-actors in dir, and kills it when the test ends.
func Spawn(t testing.TB, dir string, env []string, stdin io.Reader, args ...string) *Process {
	t.Helper()
	cmd := Prepare(dir, Program(t), args...)
	cmd.Env = append(append(cmd.Env, raceInstance), env...)
	cmd.Stdin = stdin
	return Follow(t, cmd)
}

// Follow starts a program, collects its output, and kills it when the test ends. The test fails if
// the program reports a data race or a panic.
func Follow(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{T: t, Cmd: cmd, Stdout: new(Output), Stderr: new(Output), Exited: make(chan struct{})}
	cmd.Stdout = p.Stdout
	cmd.Stderr = p.Stderr
	cmd.WaitDelay = time.Second // Wait must not hang on a stdin that is never closed
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// Goroutines: one waits for each process; the cleanup below kills the process.
	go func() {
		defer close(p.Exited)
		_ = cmd.Wait() // the exit code is read below
		p.Code = cmd.ProcessState.ExitCode()
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it has usually exited already
		<-p.Exited
		if p.crashed() {
			t.Errorf("%s reported a data race or a panic", cmd)
		}
		if t.Failed() {
			t.Logf("%s: exit %d, end of stderr:\n%s", cmd, p.Code, p.Stderr.Tail())
		}
	})
	return p
}

// crashed reports whether stderr shows a data race or a panic. Panics that were recovered and logged
// count too, unless p.Panics is set.
func (p *Process) crashed() bool {
	stderr := p.Stderr.String()
	if !p.Panics {
		return strings.Contains(stderr, "DATA RACE") || strings.Contains(stderr, "panic: ")
	}
	return strings.Contains(stderr, "DATA RACE") || strings.HasPrefix(stderr, "panic: ") || strings.Contains(stderr, "\npanic: ")
}

// Signal sends a signal to the process, and fails the test if the process has exited.
func (p *Process) Signal(sig os.Signal) {
	p.T.Helper()
	if err := p.Cmd.Process.Signal(sig); err != nil {
		p.T.Fatalf("send %v: %v", sig, err)
	}
}

// Wait blocks until the process has ended, and returns its exit code.
func (p *Process) Wait() int {
	p.T.Helper()
	return p.WaitUpTo(testenv.Timeout)
}

// WaitUpTo is like Wait, for a process that can need more than testenv.Timeout.
func (p *Process) WaitUpTo(limit time.Duration) int {
	p.T.Helper()
	select {
	case <-p.Exited:
	case <-time.After(limit):
		p.T.Fatalf("%s has not ended after %v", p.Cmd, limit)
	}
	return p.Code
}

// Running fails the test when the process has ended.
func (p *Process) Running() {
	p.T.Helper()
	select {
	case <-p.Exited:
		p.T.Fatalf("%s has ended with %d", p.Cmd, p.Code)
	default:
	}
}

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() {
	p.T.Helper()
	p.Signal(syscall.SIGKILL)
	p.Wait()
}

// Stop sends SIGTERM for a graceful shutdown and waits for the process to exit. It fails the test
// unless the exit code is 0.
func (p *Process) Stop() {
	p.T.Helper()
	p.Signal(syscall.SIGTERM)
	if code := p.Wait(); code != 0 {
		p.T.Fatalf("exit code after TERM: got %d, want 0", code)
	}
}

// Says waits until the process has written text to stderr.
func (p *Process) Says(text string) {
	p.T.Helper()
	testenv.Eventually(p.T, fmt.Sprintf("%q on stderr", text), func() (bool, any) {
		stderr := p.Stderr.String()
		return strings.Contains(stderr, text), stderr
	})
}

// Result holds the exit code and output of a finished command.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// Command runs a magne-actors command and waits for it to finish.
func Command(t testing.TB, stdin io.Reader, args ...string) Result {
	t.Helper()
	return CommandIn(t, t.TempDir(), nil, stdin, args...)
}

// CommandIn is like Command, with a working directory and additional environment variables.
func CommandIn(t testing.TB, dir string, env []string, stdin io.Reader, args ...string) Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := Prepare(dir, Program(t), args...)
	cmd.Env = append(append(cmd.Env, raceCommand), env...)
	cmd.Stdin = stdin
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(testenv.CommandTimeout, func() { _ = cmd.Process.Kill() })
	err := cmd.Wait()
	if !late.Stop() {
		t.Fatalf("magne-actors %v has not ended after %v\n%s", args, testenv.CommandTimeout, stderr.String())
	}
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		t.Fatalf("magne-actors %v: %v", args, err)
	}
	return Result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// Want fails the test unless the command exited with code.
func (r Result) Want(t testing.TB, code int) Result {
	t.Helper()
	if r.Code != code {
		t.Fatalf("exit code: got %d, want %d\nstdout: %s\nstderr: %s", r.Code, code, r.Stdout, r.Stderr)
	}
	return r
}
