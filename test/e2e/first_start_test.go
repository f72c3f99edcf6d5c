package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The tests of this file send jobs to a new virtual host, and only then start its first instance. The
// first job fails at once, so whatever its retry needs must have been declared before it runs.

const (
	firstJobs        = 20 // as many as the applications in testdata send
	celeryFirstPool  = "first: {codec: celery, app: celery_retries, workers: 2}"
	celerySecondPool = "second: {codec: celery, app: celery_retries, workers: 1}"
)

// firstStart is a new virtual host that holds the jobs of an application.
type firstStart struct {
	instance.Setup
	vhost string
	done  string // the directory in which each retry creates a file
}

func newFirstStart(t *testing.T, python, module string, env ...string) firstStart {
	t.Helper()
	vhost, address := testenv.SharedNode(t).VirtualHost(t)
	s := firstStart{vhost: vhost, done: t.TempDir()}
	s.URL = address
	s.Env = append([]string{
		"AMQP_URL=" + address, "DONE=" + s.done, "PYTHONDONTWRITEBYTECODE=1", "PATH=" + filepath.Dir(python) + ":/bin",
		"PYTHONPATH=" + testenv.File(t, "test/e2e/testdata") + ":" + os.Getenv("PYTHONPATH"),
	}, env...)
	send := exec.CommandContext(t.Context(), python, "-m", module)
	send.Env = instance.Environment(s.Env...)
	if out, err := send.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return s
}

func newCeleryStart(t *testing.T, env ...string) firstStart {
	t.Helper()
	return newFirstStart(t, testenv.Conda(t, "python-new", "python3"), "celery_retries", env...)
}

// command starts an instance without a magne.yaml.
func (s firstStart) command(t *testing.T, args ...string) *instance.App {
	t.Helper()
	a := s.Write(t)
	env := append([]string{"XDG_CACHE_HOME=" + a.Dir, "MAGNE_CONTROL_SOCKET=" + a.Socket}, s.Env...)
	a.Process = instance.Spawn(t, t.TempDir(), env, nil, args...)
	return a
}

func (s firstStart) allRetriesRun(t *testing.T, a *instance.App) {
	t.Helper()
	testenv.Eventually(t, "every retry to run", func() (bool, any) {
		files, err := os.ReadDir(s.done)
		return len(files) == firstJobs, fmt.Sprintf("%d files, %v\n%s", len(files), err, a.Stderr.Tail())
	})
	a.Stop()
}

// allowDelays sets whether the virtual host's user may declare Celery's delay exchanges.
func (s firstStart) allowDelays(t *testing.T, allowed bool) {
	t.Helper()
	pattern := "^(?!celery_delayed)"
	if allowed {
		pattern = ".*"
	}
	s.permit(t, pattern, ".*")
}

// permit sets the patterns of the user's configure permission, and of its write and read permissions.
func (s firstStart) permit(t *testing.T, configure, use string) {
	t.Helper()
	script := fmt.Sprintf(`rabbit_auth_backend_internal:set_permissions(<<"guest">>, <<%q>>, <<%q>>, <<%[3]q>>, <<%[3]q>>, <<"test">>)`, s.vhost, configure, use)
	if _, err := testenv.SharedNode(t).Eval(t.Context(), script); err != nil {
		t.Fatal(err)
	}
}

func TestCeleryLosesNoRetryAtItsFirstStart(t *testing.T) {
	t.Parallel()
	t.Run("command", func(t *testing.T) {
		s := newCeleryStart(t)
		s.allRetriesRun(t, s.command(t, "celery", "-A", "celery_retries", "-c", "2"))
	})
	t.Run("an application that a reload adds", func(t *testing.T) {
		s := newCeleryStart(t)
		s.Pools = "other: {tasks: {hello: {builtin: echo}}}"
		a := instance.Start(t, s.Setup)
		a.Rewrite("other:", celeryFirstPool+"\n  other:")
		a.Changes("reload")
		s.allRetriesRun(t, a)
	})
	t.Run("a retry for a pool that starts later", func(t *testing.T) {
		s := newCeleryStart(t, "RETRY_QUEUE=second")
		s.Pools = celeryFirstPool
		a := instance.Start(t, s.Setup)
		instance.Dial(t, s.URL).Holds("second", firstJobs)
		a.Rewrite("first:", celerySecondPool+"\n  first:")
		a.Changes("reload")
		s.allRetriesRun(t, a)
	})
}

// byInstanceAndByWorker runs test for an ordinary pool, whose delay exchanges the instance declares, and for a
// passive pool, whose workers declare them.
func byInstanceAndByWorker(t *testing.T, test func(*testing.T, firstStart)) {
	t.Helper()
	for _, declare := range []string{"create", "passive"} {
		t.Run(declare, func(t *testing.T) {
			s := newCeleryStart(t)
			s.Pools = strings.Replace(celeryFirstPool, "{", "{declare: "+declare+", ", 1)
			r := instance.Dial(t, s.URL)
			r.Declare(instance.Dead("first"), amqp091.Table{"x-queue-type": "quorum"}) // a passive pool needs it
			if err := r.Channel().ExchangeDeclare("magne.v1.dead", "direct", true, false, false, false, nil); err != nil {
				t.Fatal(err)
			}
			test(t, s)
		})
	}
}

// runsNoJob starts an instance, waits until status fails with the given pattern, and stops the instance.
func (s firstStart) runsNoJob(t *testing.T, pattern string) *instance.App {
	t.Helper()
	a := instance.Launch(t, s.Setup)
	testenv.Eventually(t, "status to match "+pattern, func() (bool, any) {
		got := instance.Command(t, nil, "status", "--socket", a.Socket)
		return got.Code != 0 && regexp.MustCompile(pattern).MatchString(got.Stdout), got.Stdout + a.Stderr.Tail()
	})
	instance.Dial(t, s.URL).Holds("first", firstJobs)
	a.Stop()
	return a
}

func TestCeleryRunsNoJobWhileItsDelayExchangesAreRefused(t *testing.T) {
	t.Parallel()
	byInstanceAndByWorker(t, func(t *testing.T, s firstStart) {
		s.allowDelays(t, false)
		a := s.runsNoJob(t, "celery_delayed_")
		s.allowDelays(t, true)
		a.Again(t, s.Setup)
		s.allRetriesRun(t, a)
	})
}

func TestCeleryRunsNoJobIfItMayCreateItsDelayExchangesButNotBindThem(t *testing.T) {
	t.Parallel()
	byInstanceAndByWorker(t, func(t *testing.T, s firstStart) {
		s.permit(t, ".*", "^(?!celery_delayed)")
		s.runsNoJob(t, "celery_delayed_")
	})
}

func TestCeleryRunsNoJobIfItMayNotBindItsOwnExchangeToTheDelays(t *testing.T) {
	t.Parallel()
	byInstanceAndByWorker(t, func(t *testing.T, s firstStart) {
		script := `rabbit_auth_backend_internal:set_permissions(<<"guest">>, <<%q>>, <<".*">>, <<"^(?!tasks$)">>, <<".*">>, <<"test">>)`
		if _, err := testenv.SharedNode(t).Eval(t.Context(), fmt.Sprintf(script, s.vhost)); err != nil {
			t.Fatal(err)
		}
		s.Env = append(s.Env, "EXCHANGE=tasks")
		s.runsNoJob(t, "retries would be lost|permissions for celery_delayed_").Says("exchange 'tasks'")
	})
}

func TestCeleryAsksForAHigherQueueLimit(t *testing.T) {
	t.Parallel()
	byInstanceAndByWorker(t, func(t *testing.T, s firstStart) {
		setLimit(t, testenv.SharedNode(t), s.vhost, "max-queues", 20)
		a := s.runsNoJob(t, "(?s)Celery needs 28 delay queues.*raise the limit on queues")
		setLimit(t, testenv.SharedNode(t), s.vhost, "max-queues", 60)
		a.Again(t, s.Setup)
		s.allRetriesRun(t, a)
	})
}

func TestCeleryUsesDelayExchangesThatItMayNotDeclare(t *testing.T) {
	t.Parallel()
	byInstanceAndByWorker(t, func(t *testing.T, s firstStart) {
		admin := s.Setup
		admin.Pools = celeryFirstPool
		instance.CommandIn(t, admin.Write(t).Dir, s.Env, nil, "topology", "apply", "--delays=false").Want(t, 0)
		s.allowDelays(t, false)
		s.allRetriesRun(t, instance.Start(t, s.Setup))
	})
}

func TestCeleryNeedsNoPermissionForAQueueThatItDoesNotConsume(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]string{"no permission": "^(?!second)", "no configure permission": ".*"} {
		t.Run(name, func(t *testing.T) {
			if name == "no configure permission" {
				testenv.Extended(t)
			}
			byInstanceAndByWorker(t, func(t *testing.T, s firstStart) {
				s.permit(t, "^(?!second)", use)
				a := instance.Start(t, s.Setup)
				s.allRetriesRun(t, a)
				instance.Contains(t, a.Stderr.String(), "Celery's delayed delivery", "'second'")
			})
		})
	}
	t.Run("command", func(t *testing.T) {
		s := newCeleryStart(t)
		s.permit(t, "^(?!second)", "^(?!second)")
		s.allRetriesRun(t, s.command(t, "celery", "-A", "celery_retries", "-c", "2", "-Q", "first"))
	})
}

func TestCeleryWithDirectExchangesNeedsNoDelayExchanges(t *testing.T) {
	t.Parallel()
	s := newCeleryStart(t, "KIND=direct")
	s.allowDelays(t, false)
	s.allRetriesRun(t, s.command(t, "celery", "-A", "celery_retries", "-c", "2"))
}

func TestDramatiqLosesNoRetryAtItsFirstStart(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	if exec.Command(python, "-c", "import dramatiq, pika").Run() != nil {
		t.Skip("Debian has no Dramatiq to install: name a directory that has it in PYTHONPATH")
	}
	s := newFirstStart(t, python, "dramatiq_retries")
	s.allRetriesRun(t, s.command(t, "dramatiq", "dramatiq_retries", "-p", "1"))
}

func TestNoRetryOrDeadLetterIsLostAtTheFirstStart(t *testing.T) {
	t.Parallel()
	_, address := testenv.SharedNode(t).VirtualHost(t)
	r := instance.Dial(t, address)
	r.Declare("q", amqp.QuorumQueue("q").Args) // without its dead-letter queue and the delay queues
	for n := range firstJobs {
		r.Task("q", "fails", n)
	}
	a := instance.Start(t, instance.Setup{
		URL:   address,
		Pools: "q: {retry: {max_attempts: 2, initial: 3s, delay: durable}, tasks: {fails: {builtin: fail}}}",
	})
	r.Holds(instance.Dead("q"), firstJobs)
	a.Stop()
}
