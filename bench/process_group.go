package main

import (
	"bytes"
	"context"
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

// processGroup is a set of programs started by the benchmark, including all their descendants. Their
// CPU time and memory are read from /proc.
type processGroup []*program

type program struct {
	*exec.Cmd

	output bytes.Buffer
	ended  chan struct{} // closed when the program has exited; output is safe to read after that
}

func (f *processGroup) start(cmd *exec.Cmd) error {
	p := &program{Cmd: cmd, ended: make(chan struct{})}
	if cmd.Stdout == nil { // a workerFeed reads it otherwise
		cmd.Stdout = &p.output
	}
	cmd.Stderr = &p.output
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		return err
	}
	*f = append(*f, p)
	// Goroutines: waits for the program to exit, at the latest when the group is killed.
	go func() { _ = cmd.Wait(); close(p.ended) }() // check reports the exit status
	return nil
}

// check returns nil while the program runs. After it has exited, check returns an error with the
// beginning and end of its output.
func (p *program) check() error {
	select {
	case <-p.ended:
		const part = 2000
		output := p.output.String()
		if len(output) > 2*part {
			output = output[:part] + "\n...\n" + output[len(output)-part:]
		}
		return fmt.Errorf("%s has ended (%v):\n%s", filepath.Base(p.Path), p.ProcessState, output)
	default:
		return nil
	}
}

func (f processGroup) check() (err error) {
	for _, p := range f {
		err = errors.Join(err, p.check())
	}
	return err
}

// stop asks the programs to shut down, and waits a moment for that.
func (f processGroup) stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for _, p := range f {
		_ = p.Process.Signal(syscall.SIGTERM) // the program may have exited already
		select {
		case <-p.ended:
		case <-ctx.Done():
		}
	}
}

// kill kills all processes of the group and waits for the programs to exit.
func (f processGroup) kill() {
	f.sendKill()
	for _, p := range f {
		<-p.ended
	}
}

func (f processGroup) sendKill() {
	for _, pid := range f.pids() {
		if p, err := os.FindProcess(pid); err == nil {
			_, _ = p.Kill(), p.Release() // the process may have exited already
		}
	}
}

// pids lists parents before their children, so that kill stops a supervisor before it can restart a
// killed child.
func (f processGroup) pids() (pids []int) {
	for _, p := range f {
		if p.check() == nil {
			pids = append(pids, p.Process.Pid)
		}
	}
	for i := 0; i < len(pids); i++ {
		for _, children := range procFiles(pids[i], "task/*/children") {
			for child := range strings.FieldsSeq(children) {
				if pid, err := strconv.Atoi(child); err == nil {
					pids = append(pids, pid)
				}
			}
		}
	}
	return pids
}

// cpu returns the group's CPU time so far. It reads schedstat, which counts nanoseconds; the 10 ms
// steps of stat are too coarse for short runs.
func (f processGroup) cpu() (time.Duration, error) {
	ns, err := f.sum("task/*/schedstat", "")
	return time.Duration(ns), err
}

// pss returns the group's proportional set size in bytes, in which a shared page counts only once.
func (f processGroup) pss() (int64, error) {
	kib, err := f.sum("smaps_rollup", "\nPss:")
	return kib << 10, err
}

// anonymousMemory returns the part of the processes' proportional set size, in bytes, that is neither pages
// of files nor shared memory.
func anonymousMemory(pids []int) (int64, error) {
	kib, found := sumProcFiles(pids, "smaps_rollup", "\nPss_Anon:")
	if !found {
		return 0, errors.New("cannot read Pss_Anon from /proc/PID/smaps_rollup")
	}
	return kib << 10, nil
}

// written returns the bytes that the group has caused to be written to disk so far. The kernel counts
// whole pages, and counts a page again if it changes after it was written.
func (f processGroup) written() (int64, error) { return f.sum("io", "\nwrite_bytes:") }

// contextSwitches returns how often the group's threads have stopped running so far.
func (f processGroup) contextSwitches() (int64, error) {
	voluntary, err := f.sum("task/*/status", "\nvoluntary_ctxt_switches:")
	if err != nil {
		return 0, err
	}
	preempted, err := f.sum("task/*/status", "\nnonvoluntary_ctxt_switches:")
	return voluntary + preempted, err
}

// sum adds up the number that follows label in each /proc/PID file matching pattern, over all
// processes.
func (f processGroup) sum(pattern, label string) (int64, error) {
	sum, found := sumProcFiles(f.pids(), pattern, label)
	if !found {
		return 0, errors.Join(f.check(), fmt.Errorf("cannot read /proc/PID/%s", pattern))
	}
	return sum, nil
}

func sumProcFiles(pids []int, pattern, label string) (sum int64, found bool) {
	for _, pid := range pids {
		for _, text := range procFiles(pid, pattern) {
			_, rest, _ := strings.Cut(text, label)
			var n int64
			if _, err := fmt.Sscan(rest, &n); err == nil {
				sum = sum + n
				found = true
			}
		}
	}
	return sum, found
}

// procFiles returns the contents of the /proc/PID files matching pattern. It skips files of threads
// or processes that have just exited.
func procFiles(pid int, pattern string) (texts []string) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/%s", pid, pattern)) // the patterns are valid
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil {
			texts = append(texts, string(text))
		}
	}
	return texts
}
