//go:build !portable

package osproc

import (
	"io"
	"syscall"
	"testing"
)

func TestSigtermToAll(t *testing.T) {
	h, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	start := func(trap string) *Proc {
		p, err := h.Start(t.Context(), Spec{Command: []string{"/bin/sh", "-c", trap + "; echo >&4; read -r line <&3"}, Transport: Frames})
		if err == nil {
			_, err = io.ReadFull(p.Out, make([]byte, 1))
		}
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	terminate := func(name string, p *Proc, want bool) {
		if err := syscall.Kill(p.PID(), syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		p.In.Close()
		<-p.Done()
		p.Out.Close()
		if got := GotSigtermToAll(p.Exit()); got != want {
			t.Errorf("a process that %s: got %v, want %v", name, got, want)
		}
	}
	terminate("gets the signal alone", start(":"), false)
	dies := start(":")
	handles := start("trap 'exit 0' TERM")
	if err := syscall.Kill(h.guard.pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	terminate("dies", dies, true)
	if got := dies.Exit().Signal; got != syscall.SIGTERM {
		t.Errorf("got signal %d, want SIGTERM, which only the guard may have blocked", got)
	}
	terminate("handles the signal", handles, true)
	terminate("starts later", start(":"), false)
}
