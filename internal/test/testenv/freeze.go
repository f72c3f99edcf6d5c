package testenv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Freeze suspends a process with SIGSTOP and, on Linux, waits until it has stopped. It is meant for
// Unix systems only.
func Freeze(p *os.Process) error {
	if err := p.Signal(sigStop); err != nil {
		return fmt.Errorf("testenv: freeze process %d: %w", p.Pid, err)
	}
	return waitUntilStopped(p.Pid)
}

// Thaw resumes a frozen process with SIGCONT.
func Thaw(p *os.Process) error { return p.Signal(sigCont) }

// Pause suspends the node's process like [Freeze]. Its sockets stay open, but it does not respond
// until Resume is called.
func (n *Node) Pause() error {
	if err := n.signal(sigStop); err != nil {
		return err
	}
	return waitUntilStopped(n.run.beam)
}

// Resume continues a paused node with SIGCONT.
func (n *Node) Resume() error { return n.signal(sigCont) }

func (n *Node) signal(sig syscall.Signal) error {
	if n.run == nil {
		return errors.New("testenv: the node is down")
	}
	if err := kill(n.run.beam, sig); err != nil {
		return fmt.Errorf("testenv: signal the node: %w", err)
	}
	return nil
}

// waitUntilStopped waits until no thread of the process runs. SIGSTOP takes effect only when the
// thread that receives it gets a CPU. Until then, the other threads can still answer requests.
func waitUntilStopped(pid int) error {
	deadline := time.After(Timeout)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for hasActiveThread(pid) {
		select {
		case <-tick.C:
		case <-deadline:
			return fmt.Errorf("testenv: process %d has not stopped %v after SIGSTOP", pid, Timeout)
		}
	}
	return nil
}

// hasActiveThread reports whether /proc lists a thread of the process that has neither stopped nor exited.
// Without /proc, as on macOS, it reports false.
func hasActiveThread(pid int) bool {
	files := threadStatFiles(pid)
	for _, file := range files {
		stat, err := os.ReadFile(file)
		if err != nil {
			continue // the thread has exited
		}
		fields := statFields(stat)
		if len(fields) > 0 && !strings.ContainsAny(fields[0], "TtZX") {
			return true
		}
	}
	// A thread may have created another one just before it stopped.
	return !slices.Equal(files, threadStatFiles(pid))
}

func threadStatFiles(pid int) []string {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	return files
}
