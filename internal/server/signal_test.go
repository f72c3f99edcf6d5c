package server

import (
	"os"
	"syscall"
	"testing"
	"time"
)

func TestASecondSignal(t *testing.T) {
	var last lastSignal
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
