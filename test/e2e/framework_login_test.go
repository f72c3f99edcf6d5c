package e2e_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const brokerPassword = "MAGNE_BROKER_EMBEDDED_PASSWORD=hunter2"

// sendingFramework runs an application whose task start sends a task that is retried, another task and a chain.
type sendingFramework struct {
	name, queue, pools string
	command            []string
}

func eachSendingFramework(t *testing.T, test func(t *testing.T, f sendingFramework)) {
	for _, f := range []sendingFramework{
		{"celery", "celery", "celery: {codec: celery, app: celery_sends, workers: 1}", []string{"celery", "-A", "celery_sends", "-c", "1"}},
		{
			"dramatiq", "default", "default: {codec: dramatiq, app: dramatiq_sends, workers: 1}\ndefault.DQ: {codec: dramatiq}",
			[]string{"dramatiq", "dramatiq_sends", "-p", "1"},
		},
	} {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			needPika(t)
			if f.name == "dramatiq" {
				needDramatiq(t)
			}
			test(t, f)
		})
	}
}

// runFromFile starts the application from a magne.yaml, and sends the task start.
func (f sendingFramework) runFromFile(t *testing.T, ownBroker func(listen string) string) application {
	s := instance.Setup{Pools: f.pools}
	a := s.Write(t)
	s.Env = []string{
		brokerPassword, "PATH=" + filepath.Dir(python) + ":/bin", "PYTHONDONTWRITEBYTECODE=1", "NOTES=" + filepath.Join(a.Dir, "notes"),
		"PYTHONPATH=" + testenv.File(t, "test/e2e/testdata") + ":" + os.Getenv("PYTHONPATH"),
	}
	if ownBroker != nil {
		s.Env = append(s.Env, "OWN_BROKER="+ownBroker(a.Listen))
	}
	a.Again(t, s)
	a.Healthy()
	return f.start(application{a, t, a.Dir, s.Env, python})
}

func (f sendingFramework) start(a application) application {
	instance.CommandIn(a.t, a.dir, a.env, nil, "publish", "--socket", a.Socket, "--queue", f.queue, "start").Want(a.t, 0)
	return a
}

func TestCeleryAndDramatiqTasksSendToABrokerWithAPassword(t *testing.T) {
	t.Parallel()
	eachSendingFramework(t, func(t *testing.T, f sendingFramework) {
		for name, run := range map[string]func(t *testing.T) application{
			"the command": func(t *testing.T) application {
				return f.start(runApplicationWith(t, f.name, "testdata", []string{brokerPassword}, f.command...))
			},
			"a file": func(t *testing.T) application { return f.runFromFile(t, nil) },
			"a URL with guest": func(t *testing.T) application {
				return f.runFromFile(t, func(listen string) string { return "amqp://guest:guest@" + listen })
			},
		} {
			t.Run(name, func(t *testing.T) {
				a := run(t)
				testenv.Eventually(t, "all four tasks have run", func() (bool, any) {
					notes, _ := os.ReadFile(filepath.Join(a.Dir, "notes")) // the first task creates it
					return slices.Equal(slices.Sorted(strings.FieldsSeq(string(notes))), []string{"delay", "first", "retry", "second"}), string(notes)
				})
				a.Says("amqp://_worker:[redacted]@")
				a.Stop()
				if log := a.Stderr.String(); strings.Contains(log, "hunter2") {
					t.Errorf("the log has the password:\n%s", log)
				}
			})
		}
	})
}

func TestAnApplicationThatNamesAnotherBrokerKeepsIt(t *testing.T) {
	t.Parallel()
	eachSendingFramework(t, func(t *testing.T, f sendingFramework) {
		other := instance.Dial(t, instance.StartBroker(t).URL)
		a := f.runFromFile(t, func(string) string { return strings.TrimSuffix(other.URL, "/") })
		a.Says("the login is")
		other.Holds(f.queue, 3)
		a.Stop()
	})
}

func TestTheLogFileOfDramatiqIsPrivate(t *testing.T) {
	t.Parallel()
	needDramatiq(t)
	path := filepath.Join(t.TempDir(), "log")
	a := runApplication(t, "dramatiq", "testdata", "dramatiq", "dramatiq_sends", "-p", "1", "--log-file", path)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v; want the mode 0600", info, err)
	}
	a.Stop()
}

func TestAForkFunctionOfDramatiqSendsToABrokerWithAPassword(t *testing.T) {
	t.Parallel()
	needDramatiq(t)
	a := runApplicationWith(t, "dramatiq", "testdata", []string{brokerPassword}, "dramatiq", "dramatiq_sends", "-p", "1", "-f", "dramatiq_sends:scheduler")
	testenv.Eventually(t, "the job has run", func() (bool, any) {
		notes, _ := os.ReadFile(filepath.Join(a.Dir, "notes")) // the job creates it
		return string(notes) == "fork\n", a.Stderr.Tail()
	})
	a.Stop()
}
