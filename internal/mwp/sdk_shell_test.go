package mwp_test

import (
	"os"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

// eachShell calls f for each shell worker. run sends a task, and returns the next frame.
func eachShell(t *testing.T, f func(t *testing.T, p *peer, run func(name, body string) mwp.Frame)) {
	t.Helper()
	for _, s := range sdks() {
		if s.command[1] != "worker.sh" {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			p := start(t, s)
			p.hello(t)
			f(t, p, func(name, body string) mwp.Frame {
				p.task(t, name, "", []byte(body))
				return p.next(t)
			})
		})
	}
}

func TestShellWorkerReplacesItsTemporaryDirectory(t *testing.T) {
	eachShell(t, func(t *testing.T, _ *peer, run func(name, body string) mwp.Frame) {
		if err := os.RemoveAll(string(run("directory", "").Body)); err != nil {
			t.Fatal(err)
		}
		if f := run("raw", "one"); string(f.Body) != "one" {
			t.Fatalf("removed while idle: got %+v, want the result", f)
		}
		if f := run("cleaned", ""); f.Type != mwp.Error || !strings.Contains(f.Message, "TMPDIR") {
			t.Errorf("removed during a task: got %+v, want an error", f)
		}
		if f := run("raw", "two"); string(f.Body) != "two" {
			t.Errorf("the next task: got %+v, want the result", f)
		}
	})
}

func TestShellWorkerRunsNoTaskWithIncompleteArguments(t *testing.T) {
	eachShell(t, func(t *testing.T, p *peer, run func(name, body string) mwp.Frame) {
		if err := os.Mkdir(string(run("directory", "").Body)+"/body", 0o700); err != nil { // so writing the file fails
			t.Fatal(err)
		}
		p.task(t, "nothing", "[1]", nil)
		if f, err := p.Next(); err == nil {
			t.Errorf("got %+v, want the worker to exit", f)
		}
	})
}

func TestShellWorkerReportsAResultThatFitsInNoFrame(t *testing.T) {
	eachShell(t, func(t *testing.T, _ *peer, run func(name, body string) mwp.Frame) {
		if f := run("zeros", "16777217"); f.Type != mwp.OK || len(f.Body) != 0 || !strings.Contains(f.Message, "16777217 bytes") {
			t.Errorf("got %s with %d bytes and %q, want ok with only the reason", f.Type, len(f.Body), f.Message)
		}
		if f := run("zeros", "16777216"); len(f.Body) != 16<<20 {
			t.Errorf("got %d bytes, want all", len(f.Body))
		}
	})
}

func TestShellWorkerMarksTextThatItLeavesOut(t *testing.T) {
	eachShell(t, func(t *testing.T, p *peer, run func(name, body string) mwp.Frame) {
		longest := strings.Repeat(`"`, 1000)
		for text, want := range map[string]string{longest: longest, longest + "x": longest + "...", "café\nbar": "caf?? bar"} {
			if got := run("say", text).Message; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			p.next(t)
		}
	})
}
