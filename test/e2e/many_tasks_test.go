package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestWorkerWithManyTasks has task names of about 150,000 bytes in all, which is more than any other header may have.
func TestWorkerWithManyTasks(t *testing.T) {
	t.Parallel()
	for program, source := range map[string]string{
		"python3": `import sys
sys.dont_write_bytecode = True
sys.path.insert(0, sys.argv[1] + "/python")
from magne_actors import Worker
worker = Worker()
for n in range(3000):
    worker.task(name=f"task{n:045}")(lambda n=n: n)
worker.run()
`,
		"node": `const worker = new (require(process.argv[2] + '/node').Worker)()
for (let n = 0; n < 3000; n++) worker.task('task' + String(n).padStart(45, '0'), () => n)
worker.run()
`,
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "worker")
			if err := os.WriteFile(file, []byte(source), 0o600); err != nil {
				t.Fatal(err)
			}
			command, err := json.Marshal([]string{testenv.Program(t, program), file, testenv.File(t, "sdk")})
			if err != nil {
				t.Fatal(err)
			}
			a := instance.Start(t, instance.Setup{Pools: fmt.Sprintf("work: {mode: process, workers: 1, start_timeout: 2m, process: {command: %s}}", command)})
			instance.Contains(t, a.Look(0, "publish", "--wait", fmt.Sprintf("task%045d", 2999)), "2999")
		})
	}
}
