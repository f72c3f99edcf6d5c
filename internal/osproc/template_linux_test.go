//go:build !portable

package osproc_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// sharing is a program that creates a template and prints whether it was forked. It exits if its
// variable OWN is "exit".
const sharing = `
import os, subprocess, sys, time
import shared
from magne_actors._template import share
print("copy" if share() else "first", os.getppid(), flush=True)
if os.environ["OWN"] == "exit":
    sys.exit(7)
subprocess.Popen(["sleep", "600"], start_new_session=True)
print("up", flush=True)
time.sleep(600)
`

// sharer returns a function that starts the program sharing, and the file of its module.
func sharer(t *testing.T) (begin func(own string) (*osproc.Proc, *log), module string) {
	t.Helper()
	sdk, err := filepath.Abs("../../sdk/python")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	module = filepath.Join(dir, "shared.py")
	if err := os.WriteFile(module, []byte("version = 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	h := newHost(t, osproc.Options{ReapStrays: true})
	return func(own string) (*osproc.Proc, *log) {
		l := newLog()
		return start(t, h, osproc.Spec{
			Command: []string{"python3", "-c", sharing}, Template: true, Own: []string{"OWN=" + own},
			Env: []string{"PATH=" + os.Getenv("PATH"), "PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH=" + sdk + ":" + dir, mark(t)},
			Log: osproc.Log{Func: l.add},
		}), l
	}, module
}

// TestTemplate checks that a forked process behaves like any other: this program is its parent, its
// exit is reported, and its descendants are killed with it.
func TestTemplate(t *testing.T) {
	begin, _ := sharer(t)
	first, l := begin("stay")
	l.wait(t, "first")
	l.wait(t, "up")
	short, l := begin("exit")
	l.wait(t, "copy")
	if e := wait(t, short); e.Code != 7 || e.Cause != osproc.Exited || e.PID != short.PID() {
		t.Errorf("%+v, want exit status 7", e)
	}
	long, l := begin("stay")
	if parent := strings.TrimSpace(l.wait(t, "copy")); parent != strconv.Itoa(os.Getpid()) {
		t.Errorf("the parent of a copy is %s, want %d", parent, os.Getpid())
	}
	l.wait(t, "up")
	long.Terminate(osproc.Ladder{})
	if e := wait(t, long); e.Signal != syscall.SIGTERM || e.Cause != osproc.Stopped || e.Swept == 0 {
		t.Errorf("%+v, want one that was stopped, and its child that was killed", e)
	}
	if s, err := first.Stat(); err != nil || s.State == 'Z' {
		t.Errorf("the end of a copy has ended the first process, too: %v, %v", s, err)
	}
	release := osproc.RetainTemplate(first)
	first.Kill()
	wait(t, first)
	last, l := begin("exit")
	l.wait(t, "copy") // forked from the retained template
	wait(t, last)
	release()
	eventually(t, "the template ends with the last process", func() bool { return len(alive(mark(t))) == 0 })
}

// TestTemplateIsReplaced checks that a new process runs the current code, not that of an outdated
// template.
func TestTemplateIsReplaced(t *testing.T) {
	begin, module := sharer(t)
	first, l := begin("stay")
	l.wait(t, "up")
	for name, change := range map[string]func(){
		"file": func() {
			if err := os.Chtimes(module, time.Time{}, time.Unix(1, 0)); err != nil {
				t.Fatal(err)
			}
		},
		"wish": func() { first.Outdate() },
		"death": func() {
			others := children()
			_, l := begin("stay")
			l.wait(t, "copy")
			for pid, line := range others { // the first process, the template and the guard
				if pid != first.PID() && strings.Contains(line, "share()") {
					_ = syscall.Kill(pid, syscall.SIGKILL)
				}
			}
		},
	} {
		change()
		next, l := begin("stay")
		l.wait(t, "first")
		l.wait(t, "up")
		if name != "death" {
			_, l = begin("stay")
			l.wait(t, "copy")
		}
		first = next
	}
}

// TestTemplateThatNeverComes checks that a waiting Start proceeds as soon as it is clear that there
// will be no template.
func TestTemplateThatNeverComes(t *testing.T) {
	for name, script := range map[string]string{"fails": "exit 1", "begins": "exec sleep 600"} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, osproc.Options{})
			spec := osproc.Spec{Command: []string{"sh", "-c", "read x <&3; " + script}, Transport: osproc.Frames, Template: true, Env: []string{"PATH=" + os.Getenv("PATH")}}
			first := start(t, h, spec)
			waits := make(chan struct{}, 2)
			spec.Waiting = func() { waits <- struct{}{} }
			second := make(chan *osproc.Proc)
			// Goroutines: the start that waits; ends with the test.
			go func() { p, _ := h.Start(t.Context(), spec); second <- p }()
			<-waits
			if name == "begins" {
				first.Loaded()
			}
			first.In.Close()
			p := <-second
			if p == nil || p.PID() == first.PID() {
				t.Fatalf("%v, want a process of its own", p)
			}
			p.In.Close()
			p.Out.Close()
		})
	}
}
