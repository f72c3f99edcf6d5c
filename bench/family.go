package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// family is some programs that were started here, with all that they have started. What it
// tells is from /proc.
type family []*program

type program struct {
	*exec.Cmd

	said  bytes.Buffer
	ended chan struct{} // closed when it has; said may be read then
}

func (f *family) start(cmd *exec.Cmd) error {
	p := &program{Cmd: cmd, ended: make(chan struct{})}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &p.said, &p.said, time.Second
	if err := cmd.Start(); err != nil {
		return err
	}
	*f = append(*f, p)
	// Goroutines: waits for the program, which its family kills.
	go func() { _ = cmd.Wait(); close(p.ended) }() // check tells the exit status
	return nil
}

// check returns an error with the first and last words of a program that has ended.
func (p *program) check() error {
	select {
	case <-p.ended:
		const part = 2000
		said := p.said.String()
		if len(said) > 2*part {
			said = said[:part] + "\n...\n" + said[len(said)-part:]
		}
		return fmt.Errorf("%s has ended (%v):\n%s", filepath.Base(p.Path), p.ProcessState, said)
	default:
		return nil
	}
}

func (f family) check() (err error) {
	for _, p := range f {
		err = errors.Join(err, p.check())
	}
	return err
}

// kill blocks until the programs have ended.
func (f family) kill() {
	for _, pid := range f.pids() {
		if p, err := os.FindProcess(pid); err == nil {
			_, _ = p.Kill(), p.Release() // it may have ended
		}
	}
	for _, p := range f {
		<-p.ended
	}
}

// pids has parents before their children, so that kill leaves nobody to replace one.
func (f family) pids() (pids []int) {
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

// cpu is the processor time so far. The scheduler has it in nanoseconds; stat only in
// hundredths of a second, of which a short run has few.
func (f family) cpu() (time.Duration, error) {
	ns, err := f.sum("task/*/schedstat", "")
	return time.Duration(ns), err
}

// pss is the memory in bytes, in which a page that several processes share counts once.
func (f family) pss() (int64, error) {
	kib, err := f.sum("smaps_rollup", "\nPss:")
	return kib << 10, err
}

// sum adds up the numbers that follow a label in files of all processes.
func (f family) sum(pattern, label string) (sum int64, err error) {
	found := false
	for _, pid := range f.pids() {
		for _, text := range procFiles(pid, pattern) {
			_, rest, _ := strings.Cut(text, label)
			var n int64
			if _, err := fmt.Sscan(rest, &n); err == nil {
				sum, found = sum+n, true
			}
		}
	}
	if !found {
		return 0, errors.Join(f.check(), fmt.Errorf("cannot read /proc/PID/%s", pattern))
	}
	return sum, nil
}

// procFiles leaves out those of a thread or process that has just ended.
func procFiles(pid int, pattern string) (texts []string) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/%s", pid, pattern)) // the patterns are valid
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil {
			texts = append(texts, string(text))
		}
	}
	return texts
}
