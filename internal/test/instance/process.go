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

// Environment is that of a user without any variable of ours, plus extra.
func Environment(extra ...string) []string {
	var env []string
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "MAGNE_") && !strings.HasPrefix(kv, "XDG_RUNTIME_DIR=") && !strings.HasPrefix(kv, "AMQP_URL=") {
			env = append(env, kv)
		}
	}
	// For the random choices of the Python programs in testdata.
	env = append(env, fmt.Sprint("TEST_SEED=", testenv.Seed()))
	return append(env, extra...)
}

// Prepare returns a command of a program as a user has it, in that directory. It dies
// with this process, however that ends.
func Prepare(dir, program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = dir, Environment(), leash()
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

// Tail is the end of the output, for a failure.
func (o *Output) Tail() string {
	s := o.String()
	return s[max(0, len(s)-8000):]
}

// Process is a program that runs.
type Process struct {
	T              testing.TB
	Cmd            *exec.Cmd
	Stdout, Stderr *Output
	Exited         chan struct{} // closed when it has ended; Code is set then
	Code           int           // -1 stands for a signal
	Panics         bool          // its handlers do, on purpose
}

// A program that is built with -race waits a second at its end, for races of its last
// goroutines. A command has none, and an instance a tenth of a second for them.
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

// Follow starts a program, collects what it writes, and kills it when the test ends.
// A race fails the test, and so does a panic.
func Follow(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{T: t, Cmd: cmd, Stdout: new(Output), Stderr: new(Output), Exited: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = p.Stdout, p.Stderr
	cmd.WaitDelay = time.Second // for a stdin that nobody closes
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// Goroutines: one waits for each process, which is killed below.
	go func() {
		defer close(p.Exited)
		_ = cmd.Wait() // the code says it
		p.Code = cmd.ProcessState.ExitCode()
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // most have ended already
		<-p.Exited
		if p.crashed() {
			t.Errorf("%s: a race or a panic", cmd)
		}
		if t.Failed() {
			t.Logf("%s: exit %d, end of stderr:\n%s", cmd, p.Code, p.Stderr.Tail())
		}
	})
	return p
}

// crashed reports a race, or a panic: of an actor, too, unless handlers panic on
// purpose.
func (p *Process) crashed() bool {
	said := p.Stderr.String()
	if !p.Panics {
		return strings.Contains(said, "DATA RACE") || strings.Contains(said, "panic: ")
	}
	return strings.Contains(said, "DATA RACE") || strings.HasPrefix(said, "panic: ") || strings.Contains(said, "\npanic: ")
}

// Signal sends a signal to the process, which must be there.
func (p *Process) Signal(sig os.Signal) {
	p.T.Helper()
	if err := p.Cmd.Process.Signal(sig); err != nil {
		p.T.Fatalf("send %v: %v", sig, err)
	}
}

// Wait blocks until the process has ended, and returns its exit code.
func (p *Process) Wait() int {
	p.T.Helper()
	select {
	case <-p.Exited:
	case <-time.After(Patience):
		p.T.Fatalf("%s has not ended after %v", p.Cmd, Patience)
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

// Kill ends the process as kill -9 does, and blocks until it is gone.
func (p *Process) Kill() {
	p.T.Helper()
	p.Signal(syscall.SIGKILL)
	p.Wait()
}

// Stop ends the process in good order, as a service manager does, and blocks until it is
// gone. It fails the test unless the exit code is 0.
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
	Eventually(p.T, fmt.Sprintf("%q on stderr", text), func() (bool, any) {
		said := p.Stderr.String()
		return strings.Contains(said, text), said
	})
}

// Result is a command that has ended.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// Command runs a command of magne-actors to its end.
func Command(t testing.TB, stdin io.Reader, args ...string) Result {
	t.Helper()
	return CommandIn(t, t.TempDir(), nil, stdin, args...)
}

// CommandIn is Command in a directory, with further variables.
func CommandIn(t testing.TB, dir string, env []string, stdin io.Reader, args ...string) Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := Prepare(dir, Program(t), args...)
	cmd.Env = append(append(cmd.Env, raceCommand), env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, &stdout, &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(Patience, func() { _ = cmd.Process.Kill() })
	err := cmd.Wait()
	if !late.Stop() {
		t.Fatalf("magne-actors %v has not ended after %v\n%s", args, Patience, stderr.String())
	}
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		t.Fatalf("magne-actors %v: %v", args, err)
	}
	return Result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// Want fails the test unless the command has ended with code.
func (r Result) Want(t testing.TB, code int) Result {
	t.Helper()
	if r.Code != code {
		t.Fatalf("exit code: got %d, want %d\nstdout: %s\nstderr: %s", r.Code, code, r.Stdout, r.Stderr)
	}
	return r
}
