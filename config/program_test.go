package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/config"
)

func parsePool(file, pool string, environ ...string) (*config.File, error) {
	return config.Parse(strings.NewReader("version: 1\npools:\n  fast: "+pool+"\n"), file, environ)
}

func validPool(t *testing.T, pool string, environ ...string) *config.File {
	t.Helper()
	f, err := parsePool("magne.yaml", pool, environ...)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestKeysAndVariablesOverrideTheDefaultsOfAProgram(t *testing.T) {
	p := validPool(t, `{program: "tasks:worker", store: false, unknown_task_wait: 0s, process: {env_inherit: []},
    retry: {max_attempts: 3, tasks: {mail: {initial: 1m}}}}`, "MAGNE_POOLS_FAST_START_TIMEOUT=5s").Pools[0]
	got := []any{p.Store, p.UnknownTaskWait, len(p.Process.EnvInherit), p.StartTimeout, p.Retry.MaxAttempts, p.Retry.Max, p.Retry.Tasks["mail"].Max}
	want := []any{false, time.Duration(0), 0, 5 * time.Second, 3, 4 * time.Hour, 4 * time.Hour}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if p := validPool(t, "{}", "MAGNE_POOLS_FAST_PROGRAM=app:w").Pools[0]; !p.Store || p.Process.Command[3] != "app:w" {
		t.Errorf("got %+v, want the program of the variable, with records", p)
	}
}

func TestTheCommandOfAProgram(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"tasks.py": "import magne_actors", "single.py": "from magne_worker import Worker", "w.js": "", "w.ts": "", "node_modules/tsx/package.json": "{}",
	} {
		name = filepath.Join("app", name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	absolute, _ := filepath.Abs("app/w.js")
	for _, c := range []struct{ file, pool, command, cwd, warning string }{
		{"m.yaml", `{program: "tasks:worker more --settings=site.settings"}`, "python3 -m magne_actors tasks:worker more --settings site.settings", "", ""},
		{"m.yaml", `{program: --settings site.settings}`, "python3 -m magne_actors --settings site.settings", "", ""},
		{"m.yaml", `{program: app/tasks.py}`, "python3 -m magne_actors app.tasks:worker", "", ""},
		{"m.yaml", `{program: single.py, process: {cwd: app}}`, "python3 -u single.py", "app", ""},
		{"m.yaml", `{program: w.ts, process: {cwd: app}}`, "node --import tsx w.ts", "app", ""},
		{"m.yaml", `{program: w.js, process: {command: [sh, start]}}`, "sh start", "", ""},
		{"m.yaml", `{program: w.js}`, "node w.js", "", "the workers cannot start on this machine"},
		{"app/m.yaml", `{program: w.js}`, "node " + absolute, "", ""},
		{"app/m.yaml", `{program: tasks.py}`, "python3 -m magne_actors tasks:worker", "app", "beside the configuration"},
	} {
		f, err := parsePool(c.file, c.pool)
		if err != nil {
			t.Fatalf("%s: %v", c.pool, err)
		}
		if o := f.Pools[0].Process; strings.Join(o.Command, " ") != c.command || o.CWD != c.cwd {
			t.Errorf("%s: got %q in %q, want %q in %q", c.pool, o.Command, o.CWD, c.command, c.cwd)
		}
		warning := ""
		for _, w := range f.Warnings() {
			if w.Path == "pools.fast.program" {
				warning = w.Message
			}
		}
		if !strings.Contains(warning, c.warning) || c.warning == "" && warning != "" {
			t.Errorf("%s: got the warning %q, want %q", c.pool, warning, c.warning)
		}
	}
}

func TestEachMistakeInAProgramGetsOneError(t *testing.T) {
	for pool, want := range map[string]string{
		`{program: tasks}`:                             "not a Python or Node.js program",
		`{program: ""}`:                                "program",
		`{program: node w.js}`:                         "not a Python or Node.js program",
		`{program: [node, w.js]}`:                      "a single value is expected",
		`{program: "tasks:worker --workers 2"}`:        "use the pool's keys",
		`{program: w.js more.js}`:                      "import the other files",
		`{program: w.js --settings s}`:                 "is for a Django project",
		`{program: "../tasks:worker"}`:                 "below the working directory",
		`{program: w.js, mode: oneshot}`:               "use process.command",
		`{program: w.js, codec: celery, app: project}`: "both program and app",
		`{program: w.js, process: {command: [""]}}`:    "empty",
	} {
		if _, err := parsePool("magne.yaml", pool); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got %v, want one error with %q", pool, err, want)
		}
	}
}

func TestAProgramIsComparedByItsCommand(t *testing.T) {
	for program, want := range map[string]string{"tasks.py": config.ActionKeep, "other.py": config.ActionRoll} {
		changes := config.Diff(validPool(t, `{program: "tasks:worker"}`), validPool(t, "{program: "+program+"}"))
		if len(changes) != 1 || changes[0].Action != want {
			t.Errorf("%s: got %+v, want the action %s", program, changes, want)
		}
	}
}

func TestAVariableForAnotherPoolIsOnlyAWarning(t *testing.T) {
	const pool = "{tasks: {t: {builtin: echo}}}"
	if got := validPool(t, pool, "MAGNE_POOLS_SLOW_WORKERS=2").Warnings(); len(got) != 1 {
		t.Errorf("got the warnings %v, want one", got)
	}
	for _, name := range []string{"MAGNE_POOLS_FAST_RETRY_NONSENSE", "MAGNE_POOLS_SLOW_NONSENSE", "MAGNE_POOLS_WORKERS"} {
		if _, err := parsePool("magne.yaml", pool, name+"=2"); err == nil {
			t.Errorf("%s: got no error, want one", name)
		}
	}
}

func TestAnEntryThatOverridesAScheduleNeedsNoTimeAndNoQueue(t *testing.T) {
	const pools = "{program: \"a:w\"}\n  slow: {program: \"a:w\"}\nschedules:\n  sweep: "
	for entry, valid := range map[string]bool{"{enabled: false}": true, "{enabled: false, every: 1h}": true, "{enabled: true, every: 1h}": false, "{queue: fast}": true, "{timezone: Nowhere}": false} {
		if _, err := parsePool("magne.yaml", pools+entry); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid = %t", entry, err, valid)
		}
	}
}
