package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// container runs commands with a read-only root and a uid that has no passwd entry. Only state is
// writable, and for every user, as an emptyDir is.
type container struct {
	*testing.T
	dir, state string
	shell      string // the program that is /bin/sh, or "" for that of this machine
}

func newContainer(t *testing.T, config string) *container {
	t.Helper()
	dir := instance.Setup{}.Write(t).Dir
	c := &container{T: t, dir: dir, state: filepath.Join(dir, "state")}
	config = fmt.Sprintf("version: 1\nbroker: {embedded: {listen: %q}}\n%s", instance.FreeAddress(t), config)
	for _, err := range []error{os.Mkdir(c.state, 0o700), os.Chmod(c.state, 0o777), os.WriteFile(filepath.Join(dir, "magne.yaml"), []byte(config), 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// start runs a shell script as PID 1. In the script, $0 is magne-actors.
func (c *container) start(script string, env ...string) *instance.Process {
	c.Helper()
	args := []string{
		"--unshare-user", "--uid", "23456", "--gid", "23456", "--unshare-pid", "--as-pid-1", "--die-with-parent",
		"--ro-bind", "/", "/", "--proc", "/proc", "--dev", "/dev", "--bind", c.state, c.state,
	}
	if c.shell != "" {
		target, err := filepath.EvalSymlinks("/bin/sh")
		if err != nil {
			c.Fatal(err)
		}
		args = append(args, "--ro-bind", c.shell, target)
	}
	args = append(args, "/bin/sh", "-c", script, instance.Program(c))
	cmd := instance.Prepare(c.dir, testenv.Conda(c, "kubernetes", "bwrap"), args...)
	cmd.Env = append([]string{
		"PATH=/usr/bin:/bin", "HOME=/",
		"MAGNE_BROKER_SERVICE_HOST=127.0.0.1", "MAGNE_BROKER_SERVICE_PORT=1", "MAGNE_BROKER_PORT=tcp://127.0.0.1:1", // for a Service magne-broker
	}, env...)
	return instance.Follow(c, cmd)
}

// run starts the instance with a state directory, and returns it with its pid outside the container.
func (c *container) run(before string) (*instance.App, int) {
	c.Helper()
	a := &instance.App{Process: c.start(before+`exec "$0" run`, "MAGNE_STATE_DIR="+c.state), Socket: filepath.Join(c.state, "run/magne.sock")}
	a.Healthy()
	a.Says(`"pid":1,`)
	return a, childrenOf(c.T, a.Cmd.Process.Pid)[0]
}

// exec runs a script in a second container with the same state directory, and requires that it succeeds.
func (c *container) exec(script string) {
	c.Helper()
	if code := c.start(script, "MAGNE_STATE_DIR="+c.state).Wait(); code != 0 {
		c.Fatalf("%s: got exit status %d, want 0", script, code)
	}
}

// childrenOf returns the children of a process, including zombies.
func childrenOf(t *testing.T, pid int) (all []int) {
	t.Helper()
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread may have ended
		for word := range strings.FieldsSeq(string(text)) {
			child, _ := strconv.Atoi(word)
			all = append(all, child)
		}
	}
	return all
}

func TestContainerRunsATask(t *testing.T) {
	t.Parallel()
	const task = `import getpass, json, os, tempfile; ` +
		`json.dump([getpass.getuser(), os.path.dirname(tempfile.mkdtemp())], open(os.path.expanduser("~/result"), "w"))`
	for _, processes := range []string{"1", "2"} {
		t.Run("processes="+processes, func(t *testing.T) {
			t.Parallel()
			probes := instance.FreeAddress(t)
			c := newContainer(t, fmt.Sprintf("processes: %s\nmetrics: {listen: %q}\npools: {p: {mode: oneshot, process: {command: [python3, -c, %q]}}}", processes, probes, task))
			// Without the configuration, only the variable leads stop to the socket.
			a, _ := c.run(`mkfifo "$MAGNE_STATE_DIR/stop"; (read line <"$MAGNE_STATE_DIR/stop"; cd /; exec "$0" stop) & `)
			a.HTTP = probes
			started(a, 200)
			c.exec(`exec "$0" publish --queue p hello`)
			testenv.Eventually(t, "the task writes to its home directory", func() (bool, any) {
				var got []string
				text, _ := os.ReadFile(filepath.Join(c.state, "home/result"))
				return json.Unmarshal(text, &got) == nil && slices.Equal(got, []string{"23456", filepath.Join(c.state, "tmp")}), string(text)
			})
			// status exits with 1 while a replica takes more than half a second to answer.
			c.exec(`cd /; until "$0" status; do [ $? = 1 ] || exit 1; done; echo >"$MAGNE_STATE_DIR/stop"`)
			if code := a.Wait(); code != 0 {
				t.Errorf("got exit status %d, want 0", code)
			}
		})
	}
}

// This instance has no worker processes, so it reaps only because it is PID 1.
func TestContainerReapsOrphansAndStopsOnTERM(t *testing.T) {
	t.Parallel()
	c := newContainer(t, "pools: {p: {tasks: {hello: {builtin: echo}}}}")
	a, pid := c.run("(sleep 600 &); ")
	// In another container, the instance's pid 1 is an unrelated process, which stop must not signal.
	c.exec(`trap "exit 9" TERM; timeout 60 "$0" stop 2>&1 | grep "runs in another container"`)
	orphans := childrenOf(t, pid)
	if len(orphans) != 1 {
		t.Fatalf("got children %v, want only sleep", orphans)
	}
	if err := syscall.Kill(orphans[0], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the orphan is reaped", func() (bool, any) {
		_, err := os.Stat(fmt.Sprintf("/proc/%d", orphans[0]))
		return os.IsNotExist(err), err
	})
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := a.Wait(); code != 0 {
		t.Errorf("got exit status %d, want 0", code)
	}
	a.Says("graceful shutdown")
}

func TestContainerWithoutStateDirNamesIt(t *testing.T) {
	t.Parallel()
	c := newContainer(t, "pools: {p: {tasks: {hello: {builtin: echo}}}}")
	for name, p := range map[string]*instance.Process{
		"the broker's data":  c.start(`exec "$0" run`),
		"the control socket": c.start(`exec "$0" run`, "MAGNE_BROKER_EMBEDDED_DIR="+c.state),
		"the Python package": c.start(`exec "$0" celery -A proj`),
	} {
		if code := p.Wait(); code == 0 || !strings.Contains(p.Stderr.String(), "MAGNE_STATE_DIR") {
			t.Errorf("%s: got exit status %d and %s, want an error that names MAGNE_STATE_DIR", name, code, p.Stderr)
		}
	}
}

// On Alpine, /bin/sh is BusyBox. The job exits with 0 when it is interrupted.
func TestInterruptedJobRunsAgainWithBusyBox(t *testing.T) {
	t.Parallel()
	const task = `trap "exit 0" TERM; sleep 600 & echo began >>~/runs; wait`
	c := newContainer(t, fmt.Sprintf("pools: {p: {mode: oneshot, process: {command: [/bin/sh, -c, %q]}}}", task))
	c.shell = testenv.Program(t, "busybox")
	hasBegun := func(times int) {
		testenv.Eventually(t, fmt.Sprintf("the job has begun %d times", times), func() (bool, any) {
			text, _ := os.ReadFile(filepath.Join(c.state, "home/runs"))
			return strings.Count(string(text), "began") == times, string(text)
		})
	}
	a, pid := c.run("")
	c.exec(`exec "$0" publish --queue p hello`)
	hasBegun(1)
	pids := []int{pid}
	for i := 0; i < len(pids); i++ {
		pids = append(pids, childrenOf(t, pids[i])...)
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	a.Says("draining")
	for _, descendant := range pids[1:] {
		_ = syscall.Kill(descendant, syscall.SIGTERM) // it may have ended with its parent
	}
	if code := a.Wait(); code != 0 {
		t.Errorf("got exit status %d, want 0", code)
	}
	c.run("")
	hasBegun(2)
}
