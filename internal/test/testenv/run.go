package testenv

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

var errDied = errors.New("the node died while it booted")

// watchdog is a shell script that runs epmd and the node. Its standard input is a pipe from this
// process, and it kills both when the pipe closes, so they never outlive this process. It starts epmd
// itself, before the node, because an epmd started by Erlang would keep running. The epmd of the
// node's last run may still be exiting, and a new one silently gives up if its port is taken, so the
// script first waits until that one is gone.
//
// Arguments: the node's directory and the path of rabbitmq-server.
const watchdog = `
exec 3<&0 </dev/null
while epmd -port "$ERL_EPMD_PORT" -names 3<&- >/dev/null 2>&1; do sleep 0.02; done
epmd -port "$ERL_EPMD_PORT" -address 127.0.0.1 3<&- & epmd=$!
until epmd -port "$ERL_EPMD_PORT" -names 3<&- >/dev/null 2>&1 || ! kill -0 $epmd 2>/dev/null; do sleep 0.02; done
"$2" 3<&- & node=$!
echo $node >"$1/node.pid.new" && mv "$1/node.pid.new" "$1/node.pid"
( read -r _ <&3; : >"$1/orphaned"; kill -KILL $node ) & dog=$!
wait $node
code=$?
kill -KILL $epmd $dog 2>/dev/null
if [ -e "$1/orphaned" ]; then rm -rf "$1"; fi
exit $code
`

// run holds the processes of a node from one boot until it exits.
type run struct {
	cmd       *exec.Cmd
	beam      int           // process id of the Erlang VM
	exited    chan struct{} // closed when the watchdog script has exited
	keepAlive *os.File      // write end of the watchdog's stdin; closing it kills the node
}

// launch starts the processes of n and returns when the VM has a process id.
func launch(n *Node) (*run, error) {
	out, err := os.Create(n.outputFile())
	if err != nil {
		return nil, err
	}
	defer out.Close()
	hold, keepAlive, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer hold.Close()
	pidFile := filepath.Join(n.Dir, "node.pid")
	if err := os.Remove(pidFile); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	cmd := exec.Command("/bin/sh", "-c", watchdog, "watchdog", n.Dir, filepath.Join(n.install.sbin, "rabbitmq-server"))
	cmd.Env = n.env()
	cmd.Dir = n.Dir
	cmd.Stdin = hold
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = OwnSession()
	if err := cmd.Start(); err != nil {
		keepAlive.Close()
		return nil, err
	}
	r := &run{cmd: cmd, exited: make(chan struct{}), keepAlive: keepAlive}
	// Goroutines: waits for the watchdog script to exit, at the latest when Stop is called.
	go func() {
		defer close(r.exited)
		_ = cmd.Wait() // boot reads the exit status from cmd.ProcessState
	}()
	if r.beam, err = r.readPID(pidFile); err != nil {
		return nil, errors.Join(err, r.stop(syscall.SIGKILL))
	}
	return r, nil
}

// readPID waits until the watchdog has written the file.
func (r *run) readPID(file string) (int, error) {
	deadline := time.After(Timeout)
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		text, err := os.ReadFile(file)
		if err == nil {
			return strconv.Atoi(strings.TrimSpace(string(text)))
		}
		select {
		case <-tick.C:
		case <-r.exited:
			return 0, errDied
		case <-deadline:
			return 0, fmt.Errorf("no process id: %w", err)
		}
	}
}

// stop sends sig to the Erlang VM and waits for all the node's processes to exit. It kills those that
// remain after 15 seconds.
func (r *run) stop(sig syscall.Signal) error {
	defer r.keepAlive.Close()
	if r.beam > 0 {
		select {
		case <-r.exited: // already exited; the process id may have been reused
			return nil
		default:
		}
		if err := kill(r.beam, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("testenv: signal the node: %w", err)
		}
		select {
		case <-r.exited:
			return nil
		case <-time.After(15 * time.Second):
		}
	}
	if err := kill(-r.cmd.Process.Pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("testenv: kill the node: %w", err)
	}
	<-r.exited
	return nil
}

// CPUTime reads the user and system time of a process from /proc.
func CPUTime(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("testenv: CPU time: %w", err)
	}
	fields := statFields(stat)
	if len(fields) < 13 {
		return 0, fmt.Errorf("testenv: CPU time: unexpected %q", stat)
	}
	var ticks int64
	for _, f := range fields[11:13] { // utime and stime
		v, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("testenv: CPU time: %w", err)
		}
		ticks += v
	}
	const ticksPerSecond = 100 // USER_HZ, the unit of the times in /proc
	return time.Duration(ticks) * time.Second / ticksPerSecond, nil
}

// statFields returns the fields of a stat file in /proc that follow the command name. The first is the
// state. The name is in parentheses and may contain spaces.
func statFields(stat []byte) []string {
	text := string(stat)
	return strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
}

// RSS reads the resident memory of a process from /proc, in bytes.
func RSS(pid int) (int64, error) {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0, fmt.Errorf("testenv: memory: %w", err)
	}
	fields := strings.Fields(string(statm))
	if len(fields) < 2 {
		return 0, fmt.Errorf("testenv: memory: unexpected %q", statm)
	}
	pages, err := strconv.ParseInt(fields[1], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("testenv: memory: %w", err)
	}
	return pages * int64(os.Getpagesize()), nil
}
