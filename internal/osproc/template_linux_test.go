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
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// sharing is a program that becomes a template. Each process prints the PID of the one that has loaded
// the program, and then does what its variable OWN says.
const sharing = `
import os, socket, subprocess, sys, time
from magne_actors._frameworks.template import share, when_outdated
loader = os.getpid()
server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
if not share():
    when_outdated(lambda: os._exit(0))
    os.environ["OWN"] = "main"
print("loader", loader, flush=True)
print("parent", os.getppid(), flush=True)
if os.environ["OWN"] == "exit":
    sys.exit(7)
if os.environ["OWN"] in ("setsid", "setpgrp"):
    getattr(os, os.environ["OWN"])()
print("child", subprocess.Popen(["sleep", "600"]).pid, flush=True)
print("detached", subprocess.Popen(["sleep", "600"], start_new_session=True).pid, flush=True)
print("up", flush=True)
time.sleep(600)
`

// sharingSpec returns a Spec for the program sharing.
func sharingSpec(t *testing.T) osproc.Spec {
	t.Helper()
	sdk, err := filepath.Abs("../../sdk/python")
	if err != nil {
		t.Fatal(err)
	}
	port, err := testenv.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return osproc.Spec{
		Command: []string{"python3", "-c", sharing}, Template: true,
		Env: []string{"PATH=" + os.Getenv("PATH"), "PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH=" + sdk, "PORT=" + strconv.Itoa(port), mark(t)},
	}
}

// sharer returns a function that starts the program sharing.
func sharer(t *testing.T, scope osproc.Scope) (begin func(own string) (*osproc.Proc, *log)) {
	t.Helper()
	shared := sharingSpec(t)
	h := newHost(t, osproc.Options{ReapStrays: true})
	return func(own string) (*osproc.Proc, *log) {
		l := newLog()
		s := shared
		s.Main = own == "main"
		s.Own = []string{"OWN=" + own}
		s.Scope = scope
		s.Log = osproc.Log{Func: l.add}
		return start(t, h, s), l
	}
}

// printed returns the number that the process printed after the word.
func printed(t *testing.T, l *log, word string) int {
	t.Helper()
	n, err := strconv.Atoi(strings.TrimSpace(l.wait(t, word)))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestTemplate checks that a forked process behaves like any other: this program is its parent, its
// exit is reported, and its descendants are killed with it.
func TestTemplate(t *testing.T) {
	begin := sharer(t, osproc.ScopeAuto)
	first, l := begin("stay")
	loader := printed(t, l, "loader")
	if loader == first.PID() {
		t.Error("the first process has loaded the program itself, want a fork of the template")
	}
	short, _ := begin("exit")
	if e := wait(t, short); e.Code != 7 || e.Cause != osproc.Exited || e.PID != short.PID() {
		t.Errorf("%+v, want exit status 7", e)
	}
	long, l := begin("stay")
	if parent := printed(t, l, "parent"); parent != os.Getpid() {
		t.Errorf("the parent of a copy is %d, want %d", parent, os.Getpid())
	}
	l.wait(t, "up")
	long.Terminate(osproc.Ladder{Grace: testenv.Timeout})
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
	if got := printed(t, l, "loader"); got != loader {
		t.Errorf("got a fork of %d, want one of the retained template %d", got, loader)
	}
	wait(t, last)
	release()
	testenv.Eventually(t, "the template ends with the last process", func() bool { return len(alive(mark(t))) == 0 })
}

// TestTemplateIsReplaced checks that a new template can bind the port of the old one, although the
// forks of the old one still run.
func TestTemplateIsReplaced(t *testing.T) {
	begin := sharer(t, osproc.ScopeAuto)
	worker, l := begin("stay")
	loader := printed(t, l, "loader")
	for _, how := range []string{"outdated", "killed", "outdated main", "killed main"} {
		if strings.HasSuffix(how, "main") {
			main, l := begin("main")
			l.wait(t, "up")
			if main.PID() != loader {
				t.Fatalf("got the main process %d, want the template %d", main.PID(), loader)
			}
			if _, l = begin("stay"); printed(t, l, "loader") != loader {
				t.Fatal("a worker was not forked from the main process")
			}
		}
		if strings.HasPrefix(how, "outdated") {
			worker.Outdate()
		} else {
			_ = syscall.Kill(loader, syscall.SIGKILL)
			testenv.Eventually(t, "the template is gone", func() bool { return syscall.Kill(loader, 0) != nil })
		}
		old := loader
		worker, l = begin("stay")
		if loader = printed(t, l, "loader"); loader == old {
			t.Fatalf("%s: got a fork of the old template", how)
		}
	}
}

func TestADeploymentUsesNoEarlierTemplate(t *testing.T) {
	h := newHost(t, osproc.Options{ReapStrays: true})
	s := sharingSpec(t)
	s.Own = []string{"OWN=stay"}
	loader := func(since time.Time) int {
		l := newLog()
		s.Log = osproc.Log{Func: l.add}
		p, err := h.Start(osproc.WithCodeSince(t.Context(), since), s)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { p.Kill(); <-p.Done() })
		return printed(t, l, "loader")
	}
	old := loader(time.Time{})
	began := time.Now()
	if first, second := loader(began), loader(began); first == old || second != first {
		t.Errorf("got the templates %d and %d after %d, want one new template for both", first, second, old)
	}
}

// TestTemplateSessions checks that a forked process may start a session or a process group, and that
// with ScopeSession only its detached children outlive it.
func TestTemplateSessions(t *testing.T) {
	begin := sharer(t, osproc.ScopeSession)
	begin("stay") // keeps the template
	for _, own := range []string{"stay", "setsid", "setpgrp"} {
		p, l := begin(own)
		child, detached := printed(t, l, "child"), printed(t, l, "detached")
		p.Kill()
		wait(t, p)
		if got := [2]bool{syscall.Kill(child, 0) == nil, syscall.Kill(detached, 0) == nil}; got != [2]bool{false, true} {
			t.Errorf("%s: got child and detached child running: %v, want only the detached one", own, got)
		}
	}
}

func TestStartProceedsIfThereWillBeNoTemplate(t *testing.T) {
	for name, script := range map[string]string{"fails": "exit 1", "begins": "echo hello >&4; exec sleep 600"} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, osproc.Options{})
			spec := osproc.Spec{Command: []string{"sh", "-c", script}, Transport: osproc.Frames, Template: true, Env: []string{"PATH=" + os.Getenv("PATH")}}
			second := make(chan *osproc.Proc)
			// Goroutines: a concurrent start; ends with the test.
			go func() { p, _ := h.Start(t.Context(), spec); second <- p }()
			first, p := start(t, h, spec), <-second
			if p == nil || p.PID() == first.PID() {
				t.Fatalf("%v, want a process of its own", p)
			}
			p.In.Close()
			p.Out.Close()
		})
	}
}
