package e2e_test

import (
	"net"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The terminal shows each task, and why one has failed. Closing the terminal stops the instance.
func TestRunOnATerminal(t *testing.T) {
	t.Parallel()
	for _, processes := range []string{"1", "2"} {
		t.Run(processes+" processes", func(t *testing.T) {
			t.Parallel()
			runOnATerminal(t, processes)
		})
	}
}

func runOnATerminal(t *testing.T, processes string) {
	t.Helper()
	a := instance.Setup{Top: "processes: " + processes, Pools: "p: {queue: work, tasks: {hello: {builtin: echo}}}"}.Write(t)
	tm := inTerminal(t, a, "run", "-c", a.Config)
	tm.shows("data="+a.Data(), "consuming", "queue=work")
	testenv.Eventually(t, "it listens for others, too", func() (bool, any) {
		conn, err := net.Dial("tcp", a.Listen)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil, err
	})
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "hello", "world").Want(t, 0)
	tm.shows("task done", "task=hello")
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", "500", "hello").Want(t, 0)
	tm.shows("jobs=") // the count of jobs that were not logged individually
	_ = tm.tty.Close()
	_ = tm.own.Close() // takes effect at the latest when the current read returns
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "hello")
	select {
	case err := <-tm.exited:
		if err != nil {
			t.Errorf("the end of run: %v", err)
		}
	case <-time.After(testenv.Timeout):
		t.Error("run outlives its terminal")
	}
}
