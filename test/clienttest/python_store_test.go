package clienttest_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestPythonStore runs testdata/store/store_cases.py against an instance that has a job store, and
// outboxes in SQLite and PostgreSQL. Django's migration creates their tables.
func TestPythonStore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	interpreter, dir := testenv.Conda(t, "python-new", "python3"), testenv.File(t, "test/clienttest/testdata/store")
	sqlite, postgres, broker := filepath.Join(t.TempDir(), "app.db"), testenv.Postgres(t), serveEmbedded(t)
	env := append(sdks(t), "DJANGO_SETTINGS_MODULE=store_settings", "AMQP_URL="+broker, "SQLITE="+sqlite, "POSTGRES="+postgres)
	runIn(t, dir, env, interpreter, "-B", "store_main.py", "migrate")

	pool := fmt.Sprintf(`{store: true, priorities: 4, mode: process, workers: 1, concurrency: 4, retry: {max_attempts: 1}, process: {
  command: [%q, -B, -m, magne_actors, store_tasks], cwd: %q, env_inherit: [PYTHONPATH, DJANGO_SETTINGS_MODULE, AMQP_URL, SQLITE, POSTGRES]}}`, interpreter, dir)
	a := instance.Start(t, instance.Setup{
		URL: broker, Env: env, Pools: "default: " + pool + "\nother: " + pool + "\n",
		Top: fmt.Sprintf("store: {url: %q}\noutboxes: {a: {url: %q}, b: {url: %q}}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), "sqlite:"+sqlite, postgres),
	})
	runIn(t, dir, append(env, "PROGRAM="+instance.Program(t), "NO_STORE_URL="+serveEmbedded(t)), interpreter, "-B", "store_main.py")
	a.Says(`"cause":"the job was cancelled"`) // the application has cancelled it, and no operator
}
