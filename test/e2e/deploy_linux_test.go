package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// twoHosts runs in the network namespace of the service worker, and makes a second one for web.
const twoHosts = `
set -eu
mount -t tmpfs none /run
ip netns add web
ip link set lo up
ip link add worker type veth peer name web netns web
ip address add 192.0.2.1/24 dev worker
ip link set worker up
ip -n web address add 192.0.2.2/24 dev web
ip -n web link set web up
ip -n web link set lo up
worker() { env $WORKER "$0" "$@"; }
web() { ip netns exec web env $WEB "$@"; }

worker $COMMAND &
until worker $HEALTH >/dev/null 2>&1; do kill -0 $!; done
web python3 -c 'from tasks import *; jobs.wait(jobs.wait(jobs.send(forward, "sent-by-task"), timeout=60), timeout=60)'
web "$0" publish --queue work --wait record sent-by-command
for command in "dlq list work" "delayed list" "status --all"; do web "$0" $command; done
for command in "dlq list work" "schedule list" "queue list" "job list" doctor check; do worker $command; done
if web "$0" queue show work --url amqp://guest:guest@192.0.2.1/; then exit 1; fi

worker $COMMAND --print >printed.yaml
worker stop
wait
mv printed.yaml magne.yaml
worker run &
until worker $HEALTH >/dev/null 2>&1; do kill -0 $!; done
worker job wait "$(worker publish --wait forward with-a-file | tr -d '"')"
for command in "dlq list work" "schedule list" doctor stop; do worker $command; done
wait
cat magne.yaml
`

type composeService struct {
	Command     []string
	Environment map[string]string
	Healthcheck struct{ Test []string }
}

// composeServices lets Compose validate compose.yaml and fill in its variables, which needs no Docker engine.
func composeServices(t *testing.T, password string) map[string]composeService {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".env"), []byte("BROKER_PASSWORD="+password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := instance.Prepare(dir, testenv.Conda(t, "kubernetes", "docker-compose"),
		"--file", testenv.File(t, "deploy/docker/compose.yaml"), "--project-directory", dir, "config", "--format", "json")
	p := instance.Follow(t, cmd)
	if code := p.Wait(); code != 0 || p.Stderr.String() != "" {
		t.Fatalf("docker-compose config: got exit status %d, with:\n%s", code, p.Stderr)
	}
	return instance.Decode[struct{ Services map[string]composeService }](t, p.Stdout.String()).Services
}

// Compose starts web only while the worker's health check passes.
func TestTheComposeFilesHealthCheckNeedsTheBrokerButNoHealthyPool(t *testing.T) {
	t.Parallel()
	check := composeServices(t, "unused")["worker"].Healthcheck.Test[2:]
	a := instance.Launch(t, instance.Setup{Pools: "work: {mode: process, workers: 1, process: {command: [/bin/false]}}"})
	a.Says("child parked")
	a.Until("status fails", func(root *supervisor.Node, code int) bool { return root != nil && code != 0 })
	check = append(check, "-c", a.Config)
	instance.CommandIn(t, a.Dir, nil, nil, check...).Want(t, 0)
	a.Stop()
	instance.CommandIn(t, a.Dir, nil, nil, check...).Want(t, 3)
}

func TestTheComposeFileWorksOnTwoHosts(t *testing.T) {
	d := newDeployment(t)
	testenv.Program(t, "ip")
	const password = "correct-horse-battery"
	services := composeServices(t, password)
	worker := services["worker"]
	env := []string{"MAGNE_BROKER_EMBEDDED_LISTEN=", "COMMAND=" + strings.Join(worker.Command, " "), "HEALTH=" + strings.Join(worker.Healthcheck.Test[2:], " ")}
	values := strings.NewReplacer("@worker:", "@192.0.2.1:", "/var/lib/magne-actors", filepath.Join(d.root, "state"))
	for service, settings := range services {
		var all []string
		for name, value := range settings.Environment {
			all = append(all, name+"="+values.Replace(value))
		}
		env = append(env, strings.ToUpper(service)+"="+strings.Join(all, " "))
	}
	d.env = append(d.env, env...)
	hosts := instance.Follow(t, d.program("unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c", twoHosts, instance.Program(t)))
	code := hosts.WaitUpTo(5 * testenv.Timeout) // the script runs over 20 commands
	output := hosts.Stdout.String() + hosts.Stderr.String()
	if code != 0 || strings.Contains(output, password) {
		t.Fatalf("got exit status %d, or the password, with:\n%s", code, output)
	}
	d.hasRun("sent-by-task", "sent-by-command", "with-a-file")
	instance.Contains(t, output, "listen: 0.0.0.0:5672", "password: ${MAGNE_BROKER_EMBEDDED_PASSWORD}")
}
