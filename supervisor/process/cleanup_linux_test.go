package process_test

import (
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
from magne_worker import Worker
worker = Worker()
@worker.task
def cleans(file):
    try:
        time.sleep(600)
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
			g := newRig(t, rigOptions{options: process.Options{
				Pool: "mail", Timeout: process.Timeout{Hard: time.Second, CleanUp: true},
				Spec: process.Spec{Command: []string{"python3", "-c", cleaningWorker}, Env: []string{"PYTHONPATH=../../sdk/python", "PATH=" + os.Getenv("PATH")}},
			}})
			g.ready()
			file := filepath.Join(t.TempDir(), "cleaned")
			err := g.do(name, strconv.Quote(file))
			if lost, ok := errors.AsType[*process.LostError](err); !ok || lost.Why != process.WhyTimeout {
				t.Errorf("got %v, want a worker that was stopped for its timeout", err)
			}
			if _, err := os.Stat(file); err != nil {
				t.Errorf("the finally block has not run: %v", err)
			}
		})
	}
}
