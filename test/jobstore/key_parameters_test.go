package jobstore

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const tasksWithKeys = `
import asyncio
from magne_actors import Worker

worker = Worker(concurrency=9)

@worker.task(unique="arg:0")
async def reindex(product=17):
    await asyncio.sleep(600)

@worker.task(max_running=1, per="kwarg:product")
async def export(product=17):
    await asyncio.sleep(600)

worker.run()
`

func writeTasksWithKeys(t *testing.T) *instance.App {
	testenv.Program(t, "python3")
	a := instance.Setup{Top: sqliteStore(t, ""), Pools: fmt.Sprintf(
		"work: {store: true, mode: process, workers: 1, concurrency: 9, process: {command: [python3, tasks.py], env: {PYTHONPATH: %q}}}", testenv.File(t, "sdk/python"),
	)}.Write(t)
	if err := os.WriteFile(filepath.Join(a.Dir, "tasks.py"), []byte(tasksWithKeys), 0o600); err != nil {
		t.Fatal(err)
	}
	return a
}

func TestAKeyIsPassedByNameByPositionOrByDefault(t *testing.T) {
	t.Parallel()
	a := writeTasksWithKeys(t)
	a.Again(t, instance.Setup{})
	a.Healthy()
	for _, task := range []string{"reindex", "export"} {
		for _, arguments := range [][]string{{"17"}, {"--kwarg", "product=17"}, {}, {"18"}, {"--kwarg", "product=18"}, {"19"}, {"20"}} {
			a.Look(0, append([]string{"publish", task}, arguments...)...)
		}
		awaitRecords(t, a, jobstore.Filter{Task: task, State: jobstore.Running}, 4)
		awaitRecords(t, a, jobstore.Filter{Task: task, State: jobstore.Waiting}, 3)
	}
}
