package e2e_test

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// The tests of this file use a RabbitMQ that denies queues that are neither durable nor
// exclusive, as 4.3 does by default.

const (
	permitTransient = "deprecated_features.permit.transient_nonexcl_queues = true"
	transientPool   = "old: {codec: magne, queue: old, tasks: {old: {builtin: echo}}}"
)

// TestDeniedQueueFailsOnlyItsPool: the other pools, calls, delays and the fleet work, the
// connection is never lost, and every command says what to do.
func TestDeniedQueueFailsOnlyItsPool(t *testing.T) {
	t.Parallel()
	_, address := vhost(t, testenv.DenyingNode(t))
	a := instance.Launch(t, instance.Setup{URL: address, Top: "fleet: {name: a}", Pools: "q: {tasks: {hello: {builtin: echo}}}\n" + transientPool})
	a.UntilNode("router:old", "denied", func(n *supervisor.Node) bool { return strings.Contains(n.LastError, permitTransient) })
	a.UntilNode("router:q", "consuming", func(n *supervisor.Node) bool { return n.State == "consuming" })
	said(a, 0, "publish --wait hello world", `["world"]`)
	said(a, 0, "publish --in 200ms hello")
	a.Settled("q", 2)
	said(a, 0, "scale q 2 --all", "q has 2 workers on a[")
	said(a, 0, "queue peek q")
	said(a, 0, "dlq show q")
	said(a, 1, "doctor", "queue old is not durable, and this broker denies such queues", permitTransient)
	said(a, 1, "topology apply", permitTransient)
	said(a, 1, "queue declare scratch --durable=false", permitTransient)
	said(a, 1, "queue declare old", permitTransient)

	// The other remedy: a durable queue of that name.
	instance.Dial(t, address).Declare("old", nil)
	a.Rewrite("codec: magne", "declare: passive, codec: magne")
	a.Changes("reload")
	a.Healthy()
	a.Stop()
	if log := a.Stderr.String(); strings.Contains(log, "connection to the broker lost") {
		t.Errorf("the shared connection was lost:\n%s", log)
	}
}

// TestPermittedTransientQueue: where the broker permits such queues, doctor finds nothing and
// creates nothing, and the pool runs.
func TestPermittedTransientQueue(t *testing.T) {
	t.Parallel()
	_, address := vhost(t, testenv.SharedNode(t))
	s := instance.Setup{URL: address, Pools: transientPool}
	a := s.Write(t)
	if got := instance.Command(t, nil, "doctor", "-c", a.Config).Want(t, 0).Stdout; strings.Contains(got, "(transient)") {
		t.Errorf("doctor: %s", got)
	}
	instance.Command(t, nil, "queue", "show", "-c", a.Config, "old").Want(t, 1)
	a.Again(t, s)
	a.Healthy()
	a.Stop()
}

// deniedCelery is the application of testdata/celery_denied.py in a virtual host of its own.
// client runs it as a program. MAGNE_TEST_CELERY names a python3 with another version of Celery.
func deniedCelery(t *testing.T, mailbox string) (s instance.Setup, client func(args ...string) map[string]any) {
	t.Helper()
	testenv.Integration(t)
	program := cmp.Or(os.Getenv("MAGNE_TEST_CELERY"), python)
	if out, err := exec.Command(program, "-c", "import celery").CombinedOutput(); err != nil {
		testenv.Missing(t, "python3-celery is missing: %v %s", err, out)
	}
	_, address := vhost(t, testenv.DenyingNode(t))
	dir := testenv.File(t, "test/e2e/testdata")
	s = instance.Setup{URL: address, Pools: "celery: {codec: celery, app: celery_denied, workers: 1}", Env: []string{
		"AMQP_URL=" + address, "MAILBOX=" + mailbox, "RESULTS=" + t.TempDir(), "PYTHONPATH=" + dir, "PYTHONDONTWRITEBYTECODE=1",
		"PATH=" + filepath.Dir(program) + string(os.PathListSeparator) + os.Getenv("PATH"),
	}}
	return s, func(args ...string) map[string]any {
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
		defer cancel()
		var stderr strings.Builder
		cmd := exec.CommandContext(ctx, program, append([]string{filepath.Join(dir, "celery_denied.py")}, args...)...)
		cmd.Env, cmd.Stderr = instance.Environment(s.Env...), &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v\n%s", err, &stderr)
		}
		return instance.Decode[map[string]any](t, string(out))
	}
}

// TestDeniedCeleryControl: the mailbox is declared as the application's settings say. With
// Celery's default, which the broker denies, revoke still works and the log says what to set.
func TestDeniedCeleryControl(t *testing.T) {
	t.Parallel()
	for _, mailbox := range []string{"exclusive", "durable", "default"} {
		t.Run(mailbox, func(t *testing.T) {
			s, client := deniedCelery(t, mailbox)
			if mailbox == "durable" {
				client("leave")
			}
			a := instance.Start(t, s)
			a.Says("remote control reaches this worker")
			want := map[string]any{"outcome": "revoked"}
			if mailbox != "default" {
				want["ping"] = []any{map[string]any{"ok": "pong"}}
			}
			if diff := gocmp.Diff(want, client()); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			a.Stop()
			if warned := strings.Contains(a.Stderr.String(), "set control_queue_exclusive"); warned != (mailbox == "default") {
				t.Errorf("advice about the settings: got %v\n%s", warned, a.Stderr.String())
			}
		})
	}
}

// TestCeleryControlOutageIsShown: status reports a remote control that does not reach the
// worker, for as long as that lasts.
func TestCeleryControlOutageIsShown(t *testing.T) {
	t.Parallel()
	s, _ := deniedCelery(t, "exclusive")
	first := instance.Start(t, s)
	first.Says("remote control reaches this worker")
	second := instance.Launch(t, s)
	second.Says("remote control does not reach this worker")
	second.Listening()
	instance.Contains(t, second.Look(1, "status"), "remote control does not reach this worker")
	first.Stop()
	second.Healthy()
	second.Stop()
}
