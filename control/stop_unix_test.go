//go:build unix

package control_test

import (
	"os"
	"os/signal"
	"syscall"
	"testing"

	magne "github.com/magne-actors/magne-actors"
)

// A second SIGTERM would kill a program that uses instance.Run.
func TestStopSignalsAGoProgramOnlyIfItIsNotStopping(t *testing.T) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGWINCH)
	defer signal.Stop(signals)
	for _, stoppedByCommand := range []bool{true, false} {
		m, err := magne.Start(t.Context(), magne.Options{Dir: t.TempDir()}, magne.Job[string]{Name: "hello"}.Do(succeed))
		check(t, err)
		_, c := serve(t, m)
		if stoppedByCommand {
			check(t, c.Stop(t.Context()))
			<-signals
		} else {
			check(t, m.Stop(t.Context()))
		}
		check(t, c.Stop(t.Context()))
		check(t, syscall.Kill(os.Getpid(), syscall.SIGWINCH)) // it arrives after any SIGTERM
		if got := <-signals; got != syscall.SIGWINCH {
			t.Errorf("stopped by a command: %v: got the signal %v", stoppedByCommand, got)
		}
		check(t, m.Stop(t.Context()))
	}
}
