package e2e_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// application is one of Celery or Dramatiq that runs on the embedded broker.
type application struct {
	*instance.App
	t      *testing.T
	dir    string
	env    []string
	python string
}

// runApplication runs the command in dir, if Python has the modules.
func runApplication(t *testing.T, modules, dir string, command ...string) application {
	t.Helper()
	return runApplicationWith(t, modules, dir, nil, command...)
}

// runApplicationWith gives the instance further environment variables.
func runApplicationWith(t *testing.T, modules, dir string, more []string, command ...string) application {
	t.Helper()
	testenv.Integration(t)
	if out, err := exec.Command(python, "-c", "import "+modules).CombinedOutput(); err != nil {
		testenv.Missing(t, "%s cannot import %s: %v %s", python, modules, err, out)
	}
	return runApplicationOn(t, python, dir, more, command...)
}

// runApplicationOn runs the command with the given Python.
func runApplicationOn(t *testing.T, python, dir string, more []string, command ...string) application {
	t.Helper()
	a := instance.Setup{}.Write(t)
	env := []string{
		"PATH=" + filepath.Dir(python) + ":/bin", "XDG_CACHE_HOME=" + a.Dir, "PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH=" + os.Getenv("PYTHONPATH"),
		"MAGNE_CONTROL_SOCKET=" + a.Socket, "MAGNE_BROKER_EMBEDDED_LISTEN=" + a.Listen, "MAGNE_BROKER_EMBEDDED_DIR=" + a.Data(),
		"NOTES=" + filepath.Join(a.Dir, "notes"), "AMQP_URL=amqp://guest:guest@" + a.Listen,
	}
	a.Process = instance.Spawn(t, dir, append(more, env...), nil, command...)
	a.Healthy()
	return application{a, t, dir, env, python}
}

// publisher runs a program of the application, which must print want.
func (a application) publisher(file, want string) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), 2*testenv.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, a.python, file)
	cmd.Dir, cmd.Env = a.dir, append(instance.Environment(a.env...), "CELERY_BROKER_URL=amqp://guest:guest@"+a.Listen+"//")
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
		a.t.Errorf("%v, got\n%s\nwant\n%s\n%s", err, out, want, a.Stderr.Tail())
	}
}

func (a application) deadLetters(pool string) string {
	return instance.CommandIn(a.t, a.dir, a.env, nil, "dlq", "show", pool, "--socket", a.Socket).Want(a.t, 0).Stdout
}

// TestCelery runs the example with Celery as its README does: the application's own publisher
// gets its results, also of a task that is retried, one that fails, one that kills its
// worker, and one that does not exist. The last three are dead letters.
func TestCelery(t *testing.T) {
	t.Parallel()
	a := runApplication(t, "celery", testenv.File(t, "examples/celery"), "celery", "-A", "proj", "-c", "2")
	instance.Contains(t, signInAsLogged(t, a.Process)(""), "pool?name=")
	a.publisher("proj.py", "add: 5\nchain: 13\nfetch: http://example.com/ after 2 retries\nbroken: ValueError\ncrash: WorkerLostError\na typo: NotRegistered\n")
	a.Empty("celery")
	instance.Contains(t, a.deadLetters("celery"), "no such customer", "killed by SIGKILL", "task proj.crash", "no task proj.brokn", "unknown_task")
	a.Stop()
}

// TestCeleryQueues: queues that nobody has declared yet are declared as the application's
// settings have it. So its publishers can declare them, too, a message of a higher priority
// overtakes others, and one comes through a topic exchange.
func TestCeleryQueues(t *testing.T) {
	t.Parallel()
	a := runApplication(t, "celery", "testdata", "celery", "-A", "celery_queues", "-c", "1", "--prefetch-multiplier", "1")
	a.publisher("celery_queues.py", "0 1 2 3 4\nnews True\n")
	a.Stop()
}

// TestCeleryQueuesWithAFile checks a magne.yaml that says nothing about the application's queues.
// `topology apply` and `run` declare them as the application does, and an existing queue with other
// arguments is consumed as it is.
func TestCeleryQueuesWithAFile(t *testing.T) {
	t.Parallel()
	r := instance.Dial(t, instance.StartBroker(t).URL)
	r.Declare("feeds", nil) // an existing queue without arguments
	s := instance.Setup{
		URL: r.URL, Pools: "work: {codec: celery, app: celery_queues}\nfeeds: {codec: celery, app: celery_queues}",
		Env: []string{
			"PATH=" + filepath.Dir(testenv.Conda(t, "python-new", "python3")) + ":/bin", "PYTHONDONTWRITEBYTECODE=1",
			"PYTHONPATH=" + testenv.File(t, "test/e2e/testdata"), "CELERY_BROKER_URL=" + r.URL,
		},
	}
	priorities := amqp091.Table{"x-max-priority": int32(9)}
	instance.CommandIn(t, s.Write(t).Dir, s.Env, nil, "topology", "apply", "--delays=false").Want(t, 0)
	r.Holds("work", 0)
	r.Declare("work", priorities)

	a := instance.Start(t, s)
	a.Says("using a queue or exchange as it is")
	r.Remove("work")
	testenv.Eventually(t, "the queue to be declared again", func() bool {
		_, err := r.Channel().QueueDeclarePassive("work", true, false, false, false, nil)
		return err == nil
	})
	r.Declare("work", priorities)
	a.Healthy()
	a.Stop()
}

// TestCeleryKills: processes that are killed at random moments lose no task with a late ack,
// and none with an early one runs twice.
func TestCeleryKills(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a := runApplication(t, "celery, django", "testdata", "celery", "-A", "celery_kills", "-c", "2")
	a.publisher("celery_kills.py", "all late ones ran; early ones at most 1 time; most of them: True\n")
	a.Stop()
}

// Hooks that run once in a Celery worker run once here, although each task has its own process. The remote
// control runs the application's commands and uses its serializer.
func TestCeleryLife(t *testing.T) {
	t.Parallel()
	a := runApplication(t, "celery", "testdata", "celery", "-A", "celery_life", "-c", "1", "--max-tasks-per-child", "1")
	a.publisher("celery_life.py", "4 processes\n8\n{'ok': 'pong'}\n")
	a.Stop()
	const want = "worker_ready\nworker_shutting_down\nworker_shutdown\n"
	if got, err := os.ReadFile(filepath.Join(a.Dir, "notes")); err != nil || string(got) != want {
		t.Errorf("got the signals %q, %v, want %q", got, err, want)
	}
}

// TestDramatiq runs the example with Dramatiq as its README does.
func TestDramatiq(t *testing.T) {
	t.Parallel()
	needDramatiq(t)
	a := runApplication(t, "dramatiq", testenv.File(t, "examples/dramatiq"), "dramatiq", "tasks", "--embedded", "-p", "1")
	instance.Contains(t, signInAsLogged(t, a.Process)(""), "pool?name=")
	a.publisher("tasks.py", "")
	a.Says("pipeline: 13")
	a.Says("delayed: by 300 ms")
	instance.Dial(t, "amqp://guest:guest@"+a.Listen).Holds("default.XQ", 1)
	instance.Contains(t, a.deadLetters("default"), "no such customer", "Traceback")
	a.Stop()
}

// TestDramatiqMiddlewareForks: the fork function of a middleware runs in a process of its own.
func TestDramatiqMiddlewareForks(t *testing.T) {
	t.Parallel()
	needDramatiq(t)
	a := runApplication(t, "dramatiq", "testdata", "dramatiq", "dramatiq_forks", "--embedded", "-p", "1")
	instance.Contains(t, a.written("notes", 1), "dramatiq_forks:serve")
	a.Stop()
}

func hasDramatiq(python string) bool {
	return exec.Command(python, "-c", "import dramatiq").Run() == nil
}

func needDramatiq(t *testing.T) {
	t.Helper()
	testenv.Integration(t)
	if !hasDramatiq(python) {
		t.Skip("Debian has no Dramatiq to install: name a directory that has it in PYTHONPATH")
	}
}
