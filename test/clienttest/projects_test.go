package clienttest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// defaultSenders returns commands that send one job to the queue target with a Jobs without a URL, for each
// line of their input. They print SENT, or the error.
func defaultSenders(t *testing.T) map[string][]string {
	script := testenv.File(t, "test/clienttest/testdata/default_sender")
	return map[string][]string{
		"python":  {python, "-B", script + ".py", "blocking"},
		"asyncio": {python, "-B", script + ".py", "asyncio"},
		"node":    {"node", script + ".js"},
	}
}

// echoProject is a directory with a magne.yaml that leaves the data in its default place.
type echoProject struct {
	dir string
	env []string
}

func newEchoProject(t *testing.T, listen string, hasStateDir bool) echoProject {
	a := instance.Setup{}.Write(t)
	if err := os.WriteFile(a.Config, []byte("version: 1\npools: {target: {tasks: {hello: {builtin: echo}}}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := echoProject{dir: a.Dir, env: []string{"MAGNE_BROKER_EMBEDDED_LISTEN=" + listen, "XDG_CACHE_HOME=" + a.Dir, "MAGNE_CONTROL_SOCKET=" + a.Socket}}
	if hasStateDir {
		p.env = append(p.env, "MAGNE_STATE_DIR="+filepath.Join(a.Dir, "state"))
	}
	return p
}

func (p echoProject) run(t *testing.T) *instance.Process {
	running := instance.Spawn(t, p.dir, p.env, nil, "run")
	running.Says(`"msg":"consuming","pool":"target"`)
	return running
}

func TestDjangoRefusesAnotherProjectsBroker(t *testing.T) {
	t.Parallel()
	interpreter := testenv.Conda(t, "python-new", "python3")
	listen := instance.FreeAddress(t)
	shop := newEchoProject(t, listen, false)
	staging := newEchoProject(t, listen, false)
	staging.run(t).Stop()
	running := shop.run(t)
	const program = `
import django; from django.conf import settings
settings.configure(TASKS={"default": {"BACKEND": "magne_actors.django.backend.Backend", "QUEUES": []}}); django.setup()
from django.tasks import task
@task(queue_name="target")
def hello(): pass
hello.enqueue()`
	out, _ := outputIn(t, staging.dir, append(staging.env, sdks(t)...), interpreter, "-Bc", program) // it fails
	instance.Contains(t, out, "Unsent", "Its data is in "+shop.dir)
	running.Stop()
}

func TestASenderWithoutAURLChecksTheProjectOnEachConnection(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	clients := append(sdks(t), "NODE_PATH="+amqplib(t))
	for _, hasStateDir := range []bool{false, true} {
		listen := instance.FreeAddress(t)
		shop := newEchoProject(t, listen, hasStateDir)
		staging := newEchoProject(t, listen, hasStateDir)
		below := filepath.Join(staging.dir, "scripts")
		if err := os.Mkdir(below, 0o700); err != nil {
			t.Fatal(err)
		}
		senders := map[string]func() string{}
		for name, command := range defaultSenders(t) {
			inDir := append([]string{"sh", "-c", `cd "$0" && exec "$@"`, below}, command...)
			senders[name] = sender(t, append(staging.env, clients...), inDir...)
		}
		for _, p := range []echoProject{staging, shop, staging} {
			running := p.run(t)
			for name, send := range senders {
				got := send()
				isRefused := strings.HasPrefix(got, "Unsent") && strings.Contains(got, "another project. Its data is in "+shop.dir)
				if p.dir == shop.dir && !isRefused || p.dir == staging.dir && got != "SENT" {
					t.Errorf("%s in %s, with the instance of %s: got %s", name, staging.dir, p.dir, got)
				}
			}
			running.Stop()
		}
	}
}

func TestAnOldDataDirectoryDoesNotHideTheProjectsOwnBroker(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	p := newEchoProject(t, instance.FreeAddress(t), false)
	p.run(t).Stop()
	p.env = append(p.env, "MAGNE_BROKER_EMBEDDED_DIR=var/magne-data")
	defer p.run(t).Stop()
	env := append(append(p.env, sdks(t)...), "NODE_PATH="+amqplib(t))
	for name, command := range defaultSenders(t) {
		if got := sender(t, env, append([]string{"sh", "-c", `cd "$0" && exec "$@"`, p.dir}, command...)...)(); got != "SENT" {
			t.Errorf("%s: got %s, want SENT", name, got)
		}
	}
}

// The workers inherit the address of a second broker, which stands for whatever listens at the default address.
func TestJobsInAWorkerReachesItsInstancesBrokerOrFails(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	modules := amqplib(t)
	ours := instance.Dial(t, instance.StartBroker(t).URL)
	other := instance.Dial(t, instance.StartBroker(t).URL)
	ours.Declare("target", nil)
	other.Declare("target", nil)
	_, address, _ := strings.Cut(strings.TrimSuffix(other.URL, "/"), "@")
	env := fmt.Sprintf("{PYTHONPATH: %s, SDK: %s, NODE_PATH: %s, PATH: %q, MAGNE_BROKER_EMBEDDED_LISTEN: %q}",
		testenv.File(t, "sdk/python"), testenv.File(t, "sdk/node"), modules, os.Getenv("PATH"), address)
	var pools strings.Builder
	senders := defaultSenders(t)
	for name, command := range senders {
		const pool = "%s: {mode: oneshot, workers: 1, process: {command: [sh, -c, 'echo | %s'], env: %s, env_inherit: [%s]}}\n"
		fmt.Fprintf(&pools, pool, name, strings.Join(command, " "), env, "LANG")
		fmt.Fprintf(&pools, pool, name+"-isolated", strings.Join(command, " "), env, "")
	}
	a := instance.Start(t, instance.Setup{URL: ours.URL, Pools: pools.String()})
	for name := range senders {
		for _, pool := range []string{name, name + "-isolated"} {
			instance.CommandIn(t, a.Dir, nil, nil, "publish", "--wait", "--queue", pool, "send").Want(t, 0)
		}
		a.Says(`"msg":"SENT","pool":"` + name + `"`)
		a.Says(`add that variable to process.env_inherit or process.secrets, and in a Go program to Spec.Env","pool":"` + name + `-isolated"`)
	}
	ours.Holds("target", len(senders))
	other.Holds("target", 0)
	a.Stop()
}
