package config_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task/codec"
)

// TestApplications: a pool of another framework needs no more than its application.
func TestApplications(t *testing.T) {
	testenv.Program(t, "python3") // Parse looks for it
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	f, err := config.Parse(strings.NewReader(`
version: 1
pools:
  celery: {codec: celery, app: proj, workers: 3}
  default: {codec: dramatiq, app: proj.tasks proj.more}
  default.DQ: {codec: dramatiq}
`), "magne.yaml", []string{"DJANGO_SETTINGS_MODULE=site.settings", "PYTHONPATH=/srv", "MAGNE_LOG=x"})
	if err != nil {
		t.Fatal(err)
	}
	o, err := f.Options(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	celery, dramatiq, delayed := o.Pools[0], o.Pools[1], o.Pools[2]
	if got := strings.Join(celery.Process.Spec.Command, " "); got != "python3 -m magne_actors.celery worker -A proj" {
		t.Errorf("the workers of Celery run %s", got)
	}
	if got := strings.Join(dramatiq.Process.Spec.Command, " "); got != "python3 -m magne_actors.dramatiq worker proj.tasks proj.more" {
		t.Errorf("the workers of Dramatiq run %s", got)
	}
	if celery.High != 12 || dramatiq.High != 1 {
		t.Errorf("they take %d and %d messages, want 12, as Celery's worker, and 1", celery.High, dramatiq.High)
	}
	if (celery.Codec != codec.Celery{App: true}) || celery.Queue.Exchange != "celery" || delayed.Forward != "default" || delayed.Process != nil {
		t.Errorf("%+v\n%+v", celery, delayed)
	}
	if o := celery.Process; o.StartTimeout != 5*time.Minute || o.DrainTimeout != 24*time.Hour || (o.Recycle != process.Recycle{Strict: true}) {
		t.Errorf("a process of an application has limits that its own worker has not: %+v", o)
	}
	if (delayed.Codec != codec.Dramatiq{App: true}) || delayed.MaxBody != 128<<20 || dramatiq.MaxBody != 128<<20 || len(f.Warnings()) > 0 {
		t.Errorf("some messages would not get to the application: %+v\n%v", delayed, f.Warnings())
	}
	env := celery.Process.Spec.Env
	i := slices.IndexFunc(env, func(v string) bool { return strings.HasPrefix(v, "PYTHONPATH=/srv:") })
	if i < 0 || !slices.Contains(env, "DJANGO_SETTINGS_MODULE=site.settings") || slices.Contains(env, "MAGNE_LOG=x") {
		t.Fatalf("the environment is %q", env)
	}
	for _, name := range []string{"magne_actors/_runtime/worker.py", "magne_actors/celery.py"} {
		if _, err := os.Stat(filepath.Join(strings.TrimPrefix(env[i], "PYTHONPATH=/srv:"), name)); err != nil {
			t.Error(err)
		}
	}
}

// TestScheduleWithThePrioritiesOfAnApplication checks that the file need not repeat the application's priorities.
func TestScheduleWithThePrioritiesOfAnApplication(t *testing.T) {
	const text = "version: 1\npools: {a: {codec: celery, app: proj}}\nschedules: {s: {every: 1m, task: report, priority: 3}}\n"
	if _, err := config.Parse(strings.NewReader(text), "magne.yaml", nil); err != nil {
		t.Error(err)
	}
}

func TestAnApplicationNeedsItsCodec(t *testing.T) {
	_, err := config.Parse(strings.NewReader("version: 1\npools: {a: {app: proj}}\n"), "magne.yaml", nil)
	if err == nil || !strings.Contains(err.Error(), "set codec: celery") {
		t.Errorf(`got %v, want an error with "set codec: celery"`, err)
	}
}

func TestDramatiqWithoutItsDelayedQueue(t *testing.T) {
	f, err := config.Parse(strings.NewReader("version: 1\npools: {mail: {codec: dramatiq, tasks: {a: {builtin: echo}}}}\n"), "magne.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	if w := f.Warnings(); len(w) != 1 || !strings.Contains(w[0].Error(), "mail.DQ") {
		t.Errorf("got the warnings %v, want one that names mail.DQ", w)
	}
}
