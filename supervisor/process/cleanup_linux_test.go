package process_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

const cleaningWorker = `
import time
from magne_actors import Worker
worker = Worker()
@worker.task
def cleans(file):
    try:
        open(file + ".started", "w").close()
        while True:  # a signal that arrives just before a sleep is handled only after it
            time.sleep(0.05)
    finally:
        open(file, "w").close()
@worker.task
def returns(file):
    try:
        cleans(file)
    except BaseException:
        return "too late"
@worker.task
def hangs(file):
    returns(file)
    time.sleep(600)
worker.run()
`

func TestATaskCleansUpAtTheHardLimit(t *testing.T) {
	testenv.Program(t, "python3")
	for _, name := range []string{"cleans", "returns", "hangs"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			timeout := process.Timeout{Hard: 100 * time.Millisecond, CleanUp: true}
			if name != "hangs" { // that task uses up all its time for cleaning up
				timeout.KillAfter = testenv.Timeout
			}
			g := newRig(t, rigOptions{options: process.Options{
				Pool: "mail", Timeout: timeout,
				Spec: process.Spec{Command: []string{"python3", "-c", cleaningWorker}, Env: []string{"PYTHONPATH=../../sdk/python", "PATH=" + os.Getenv("PATH")}},
			}})
			g.ready()
			file := filepath.Join(t.TempDir(), "cleaned")
			starting, started := context.WithCancel(t.Context())
			blockSlot := func(time.Time) { <-starting.Done() } // so that the limit cannot interrupt the task before its try block
			result := make(chan error, 1)
			go func() { result <- g.slots[0].Offer(t.Context(), message(name, strconv.Quote(file)), blockSlot) }()
			g.await("the task has started", func() bool {
				_, err := os.Stat(file + ".started")
				return err == nil
			})
			started()
			err := <-result
			if lost, ok := errors.AsType[*process.LostError](err); !ok || lost.Why != process.WhyTimeout {
				t.Errorf("got %v, want a worker that was stopped for its timeout", err)
			}
			if _, err := os.Stat(file); err != nil {
				t.Errorf("the finally block has not run: %v", err)
			}
		})
	}
}
