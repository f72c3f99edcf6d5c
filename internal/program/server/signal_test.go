package server

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestASecondSignal(t *testing.T) {
	last := lastSignal{window: duplicateWindow(func(string) string { return "" })}
	begin := time.Now()
	for _, c := range []struct {
		sig   os.Signal
		after time.Duration
		want  bool
	}{
		{syscall.SIGTERM, 0, false},
		{syscall.SIGTERM, 9 * time.Millisecond, true},
		{syscall.SIGTERM, 11 * time.Millisecond, false},
		{syscall.SIGINT, 12 * time.Millisecond, false},
		{syscall.SIGINT, time.Second, false},
		{syscall.SIGHUP, time.Second, false},
		{syscall.SIGHUP, time.Second, false},
	} {
		if got := last.repeats(c.sig, begin.Add(c.after)); got != c.want {
			t.Errorf("%v after %v: got %v, want %v", c.sig, c.after, got, c.want)
		}
	}
}

func TestCtrlCForwardedByNpm(t *testing.T) {
	env := map[string]string{"npm_lifecycle_event": "npx"}
	last := lastSignal{window: duplicateWindow(func(name string) string { return env[name] })}
	begin := time.Now()
	last.repeats(syscall.SIGINT, begin)
	if !last.repeats(syscall.SIGINT, begin.Add(100*time.Millisecond)) {
		t.Error("the forwarded signal forces the shutdown")
	}
	if last.repeats(syscall.SIGINT, begin.Add(time.Second)) {
		t.Error("a second Ctrl-C does not force the shutdown")
	}
}

func TestALateSignalIsCaughtUnlessTheExitHangs(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		for after, want := range map[time.Duration]int{exitTime - time.Second: 1, exitTime + time.Second: 0} {
			in := CatchHangups()
			in.CatchAll()
			synctest.Test(t, func(t *testing.T) {
				s := signalled{run: func(context.Context) error { return nil }, reloads: new(reloader), stopping: func() {}}
				if err := in.until(t.Context(), s); err != nil {
					t.Fatal(err)
				}
				<-time.After(after)
			})
			signalSelf(t, sig)
			signal.Stop(in.got)
			if got := len(in.got); got != want {
				t.Errorf("%v, %v after the shutdown: got %d caught signals, want %d", sig, after, got, want)
			}
		}
	}
}

// signalSelf sends sig to this process without killing it, and waits until sig is delivered.
func signalSelf(t *testing.T, sig syscall.Signal) {
	t.Helper()
	delivered := make(chan os.Signal, 1)
	signal.Notify(delivered, sig)
	defer signal.Stop(delivered)
	if err := syscall.Kill(os.Getpid(), sig); err != nil {
		t.Fatal(err)
	}
	<-delivered
}
