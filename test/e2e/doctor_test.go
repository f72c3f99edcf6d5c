package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// diagnosis is what doctor prints with -o json.
type diagnosis struct {
	Errors, Warnings, Unknown int
	Findings                  []finding
}

type finding struct {
	Severity, Check, What, Do, Path, Source string
	Line                                    int
}

// says fails the test unless there is such a finding, and returns it.
func (d *diagnosis) says(t testing.TB, severity, check, what string) finding {
	t.Helper()
	i := slices.IndexFunc(d.Findings, func(f finding) bool {
		return f.Severity == severity && f.Check == check && strings.Contains(f.What, what)
	})
	if i < 0 {
		t.Errorf("no %s (%s) with %q: %+v", severity, check, what, d.Findings)
		return finding{}
	}
	return d.Findings[i]
}

// TestManagement has all cases that need RabbitMQ's management API, because such a node boots slowly.
func TestManagement(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := testenv.Private(t, testenv.Options{Management: true, Config: "consumer_timeout = 60000"})
	t.Run("doctor", func(t *testing.T) { doctorOfRabbitMQ(t, node) })
	t.Run("existing queue", func(t *testing.T) { existingQueueWithPolicy(t, node) })
	t.Run("topology", func(t *testing.T) { topologyByManagement(t, node) })
}

// doctorOfRabbitMQ: a node that has each bad setting, and then none.
func doctorOfRabbitMQ(t *testing.T, node *testenv.Node) {
	t.Helper()
	r := instance.Dial(t, node.URL)
	r.Declare("other", nil) // a classic queue where a quorum queue is wanted
	r.Declare("taken", nil)
	eval(t, node, `rabbit_policy:set(<<"/">>, <<"short">>, <<"^(work|magne)">>, [{<<"max-length">>, 10}, {<<"overflow">>, <<"drop-head">>}], 1, <<"queues">>, <<"test">>),
		rabbit_auth_backend_internal:add_user(<<"poor">>, <<"hunter2">>, <<"test">>),
		rabbit_auth_backend_internal:set_permissions(<<"poor">>, <<"/">>, <<"^$">>, <<"^magne">>, <<"^other$">>, <<"test">>).`)
	environment, err := node.Ctl(t.Context(), "environment", "--formatter=json")
	if err != nil {
		t.Fatal(err)
	}
	a := instance.Setup{URL: node.URL, Pools: `
work: {timeout: 1m, tasks: {hello: {builtin: echo}}}
other: {declare: passive, timeout: 10s, tasks: {bye: {builtin: echo}}}
taken: {timeout: 10s, tasks: {see: {builtin: echo}}}
`}.Write(t)
	file := filepath.Join(a.Dir, "env.json")
	if err := os.WriteFile(file, []byte(environment), 0o600); err != nil {
		t.Fatal(err)
	}
	look := func(code int, env []string, args ...string) diagnosis {
		t.Helper()
		got := instance.CommandIn(t, a.Dir, env, nil, append([]string{"doctor", "-c", a.Config, "-o", "json"}, args...)...).Want(t, code)
		if strings.Contains(got.Stdout+got.Stderr, "hunter2") {
			t.Errorf("a password is shown: %s", got.Stdout)
		}
		return instance.Decode[diagnosis](t, got.Stdout)
	}
	d := look(1, nil, "--management", node.Management, "--environment", file)
	if f := d.says(t, "error", "consumer_timeout", "pool work may stay unacknowledged for 1m0s"); f.Path != "pools.work.timeout" || f.Line != 7 {
		t.Errorf("place: got %+v", f)
	}
	d.says(t, "error", "topology", "queue taken exists with other arguments: 406")
	d.says(t, "error", "policy", `the policy "short" sets {"max-length":10,"overflow":"drop-head"} for`)
	d.says(t, "warning", "queue_type", "queue other is a classic queue, not a quorum queue")
	d.says(t, "info", "clock", "agree")
	d.says(t, "error", "topology", "queue magne.v1.dead.other is missing")

	// A user without permissions, and no management API.
	d = look(1, []string{"MAGNE_BROKER_URL=" + as(t, node.URL, "poor:hunter2", "")})
	d.says(t, "error", "permission", `read on queue "work", needed to consume: 403`)
	d.says(t, "error", "permission", `write on exchange "amq.default"`)
	d.says(t, "error", "topology", "queue work is missing, and this user may not create it")
	d.says(t, "unknown", "management", "were not checked")
	d.says(t, "unknown", "consumer_timeout", "")
	d = look(1, nil, "--management", strings.Replace(node.Management, "guest:guest", "poor:hunter2", 1))
	d.says(t, "unknown", "management", "refused the login")

	// The remedies that it names.
	eval(t, node, `rabbit_policy:delete(<<"/">>, <<"short">>, <<"test">>).`)
	for _, name := range []string{"other", "taken"} {
		instance.CommandIn(t, a.Dir, nil, nil, "queue", "delete", "--yes", "-c", a.Config, name).Want(t, 0)
	}
	instance.CommandIn(t, a.Dir, nil, nil, "topology", "apply", "--timeout", "5m", "-c", a.Config).Want(t, 0)
	healthy := strings.Replace(environment, `"consumer_timeout":60000`, `"consumer_timeout":1800000`, 1)
	if err := os.WriteFile(file, []byte(healthy), 0o600); err != nil {
		t.Fatal(err)
	}
	if d := look(0, nil, "--management", node.Management, "--environment", file); d.Errors+d.Unknown != 0 {
		t.Errorf("after the remedies: got %+v", d)
	}

	// An alarm, with and without the management API, and then its end.
	watermark := func(args ...string) {
		t.Helper()
		if out, err := node.Ctl(t.Context(), append([]string{"set_vm_memory_high_watermark"}, args...)...); err != nil {
			t.Fatal(err, out)
		}
	}
	watermark("absolute", "1MB")
	d = look(1, nil, "--management", node.Management, "--timeout", "20s")
	d.says(t, "error", "alarm", "blocks all publishers") // the API's own figures are some seconds old
	d = look(1, nil, "--timeout", "20s")
	d.says(t, "error", "alarm", "low on memory")
	watermark("0.4")
	testenv.Eventually(t, "the management API shows the end of the alarm", func() (bool, any) {
		got := instance.CommandIn(t, a.Dir, nil, nil, "doctor", "-c", a.Config, "-o", "json", "--management", node.Management)
		all := instance.Decode[diagnosis](t, got.Stdout).Findings
		return !slices.ContainsFunc(all, func(f finding) bool { return f.Check == "alarm" }), all
	})

	if got := instance.CommandIn(t, a.Dir, nil, nil, "doctor", "-c", a.Config, "--environment", a.Config).Want(t, 2); !strings.Contains(got.Stderr, "environment of the broker") {
		t.Errorf("an environment that is none: %s", got.Stderr)
	}
	d = look(3, []string{fmt.Sprintf("MAGNE_BROKER_URL=amqp://guest:hunter2@%s/", instance.FreeAddress(t))})
	d.says(t, "error", "reachable", "refused")
	d = look(3, []string{"MAGNE_BROKER_URL=" + as(t, node.URL, "guest:hunter2", "")})
	d.says(t, "error", "login", "refused")
}

// TestDoctorEmbedded: without RabbitMQ, before and while an instance runs.
func TestDoctorEmbedded(t *testing.T) {
	t.Parallel()
	s := instance.Setup{Pools: "work: {timeout: 10s, tasks: {hello: {builtin: echo}}}"}
	a := s.Write(t)
	d := instance.Decode[diagnosis](t, instance.CommandIn(t, a.Dir, nil, nil, "doctor", "-c", a.Config, "-o", "json").Want(t, 3).Stdout)
	d.says(t, "error", "reachable", "refused")
	a.Again(t, s)
	a.Healthy()
	got := instance.CommandIn(t, a.Dir, nil, nil, "doctor", "-c", a.Config, "-o", "json").Want(t, 0)
	d = instance.Decode[diagnosis](t, got.Stdout)
	d.says(t, "info", "control", "an instance")
	if d.Errors+d.Warnings+d.Unknown != 0 {
		t.Errorf("got %s, want no errors, warnings or unknown results", got.Stdout)
	}
	if text := instance.CommandIn(t, a.Dir, nil, nil, "doctor", "-c", a.Config).Want(t, 0).Stdout; !strings.Contains(text, "0 errors, 0 warnings, 0 unknown") {
		t.Errorf("text: %s", text)
	}
	a.Stop()
	instance.CommandIn(t, a.Dir, nil, strings.NewReader("pools: ["), "doctor", "-c", "-").Want(t, 2)
}

// TestDoctorFrameworks: the queues of other frameworks are named, before their messages become
// dead letters of a pool that cannot read them.
func TestDoctorFrameworks(t *testing.T) {
	t.Parallel()
	tasks := "tasks: {hello: {builtin: echo}}}"
	a := instance.Start(t, instance.Setup{Pools: "mail: {codec: celery, " + tasks + "\nvideo: {codec: dramatiq, " + tasks})
	env := []string{"MAGNE_POOLS_MAIL_CODEC=json", "MAGNE_POOLS_VIDEO_CODEC=json"}
	got := instance.CommandIn(t, a.Dir, env, nil, "doctor", "-c", a.Config, "-o", "json").Want(t, 1)
	d := instance.Decode[diagnosis](t, got.Stdout)
	if do := d.says(t, "error", "framework", "queue mail was declared by a celery").Do; !strings.Contains(do, "magne-actors celery -A") {
		t.Errorf("what to do: %s", do)
	}
	d.says(t, "error", "framework", "queue video was declared by a dramatiq")
	a.Stop()
}
