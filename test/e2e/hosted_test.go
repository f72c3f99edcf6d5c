package e2e_test

import (
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var hostedRabbitMQ = flag.Bool("hosted", false, "run TestHostedRabbitMQ")

// TestHostedRabbitMQ runs three disposable instances on a hosted broker; see hosting. It follows the
// remedies that the program prints. It takes several minutes, so it is part of `make check-release`.
func TestHostedRabbitMQ(t *testing.T) {
	if !*hostedRabbitMQ {
		t.Skip("`make hosted` runs it")
	}
	testenv.Require4(t)
	h := newHosting(t)
	h.declareWithinTheLimit()
	for i := range h.apps {
		h.start(i)
	}
	h.raiseTheConnectionLimit()
	h.outlastAnAlarm()
	h.setThePolicy()
	h.runThroughCrashesAndADeployment()
	h.endHealthy()
	h.refuseAQueue()
}

func (h *hosting) declareWithinTheLimit() {
	refusal := h.command(1, "topology", "apply")
	instance.Contains(h.t, refusal, "nothing was created", "--max-delay 30s needs 31")
	instance.Contains(h.t, h.command(0, "topology", "apply", "--max-delay", "30s"), "rabbitmqctl set_policy")
}

// raiseTheConnectionLimit begins with a limit that is enough for the jobs, but not for all health checks.
func (h *hosting) raiseTheConnectionLimit() {
	instance.Contains(h.t, h.awaitWarning("connection_limit"), "Raise the broker's limit on connections")
	h.send("no-such-task", "--id", "dead-letter", "0")
	h.awaitOutput("magne.v1.dead.work  1 ", "dlq", "list")
	setLimit(h.t, h.node, hostedVhost, "max-connections", 24)
	h.awaitNoWarning("connection_limit")
}

// outlastAnAlarm replaces all instances during an alarm that lasts longer than the policy's expires.
func (h *hosting) outlastAnAlarm() {
	h.send("hook", "--id", "next-hour", "--in", "1h", "0")
	instance.Alarm(h.t, h.node, true)
	for i := range h.apps {
		h.apps[i].Kill()
		h.start(i)
	}
	h.awaitWarning("publishing_failing")
	<-time.After(hostedExpires + 10*time.Second) // the broker checks each queue every 5 s
	instance.Alarm(h.t, h.node, false)
	h.awaitNoWarning("publishing_failing")
	instance.Contains(h.t, h.command(0, "dlq", "show", "work"), "dead-letter")
	instance.Contains(h.t, h.command(0, "delayed", "list"), "next-hour")
}

// setThePolicy sends delayed jobs under the administrator's policy, which redirects one and holds up the other.
func (h *hosting) setThePolicy() {
	h.send("hook", "--in", "1s", "1")
	h.send("hook", "--in", "3s", "2")
	instance.Contains(h.t, h.awaitWarning("queues_expire"), "magne-actors topology policy")
	late := h.awaitWarning("delays_late")
	instance.Contains(h.t, late, "magne-actors topology policy")
	instance.Contains(h.t, h.command(1, "doctor", "--management", h.management), `the policy "everything" sets`)

	// The shell splits the printed command into words.
	words, err := exec.CommandContext(h.t.Context(), "sh", "-c", `rabbitmqctl() { printf '%s\n' "$@"; }; `+h.command(0, "topology", "policy")).Output()
	if err == nil {
		_, err = h.node.Ctl(h.t.Context(), strings.Split(strings.TrimSpace(string(words)), "\n")...)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	instance.Contains(h.t, h.command(0, "topology", "policy", "-o", "json", "--management", h.management), `"same"`)
	eval(h.t, h.node, fmt.Sprintf(`ok = rabbit_policy:delete(<<%q>>, <<"magne-actors">>, <<"test">>).`, hostedVhost))
	instance.Contains(h.t, h.command(0, "topology", "apply", "--max-delay", "30s", "--management", h.management), "The policy magne-actors was set")

	replay := regexp.MustCompile("`magne-actors (dlq replay [^`]*)`").FindStringSubmatch(late)
	if replay == nil {
		h.t.Fatalf("got no command to replay the redirected jobs: %s", late)
	}
	h.command(0, append(strings.Fields(replay[1]), "--yes")...)
	h.awaitJobs(1, 2)
	h.awaitNoWarning("delays_late")
	h.awaitNoWarning("queues_expire")
}

func (h *hosting) runThroughCrashesAndADeployment() {
	instance.Contains(h.t, h.command(1, "publish", "--in", "30d", "hook", "0"), "max-queues", "a shorter delay needs fewer")
	publish := func(from, n int, flags ...string) {
		instance.Command(h.t, instance.Numbers(from, n), append([]string{"publish", "-c", h.config, "--from", "-", "hook"}, flags...)...).Want(h.t, 0)
	}
	publish(100, 10, "--in", "40s")
	publish(110, 10)
	h.send("hook", "--id", "poison", poisonKey)
	publish(120, 30)
	h.awaitOutput("poison", "dlq", "show", "work")
	h.t.Logf("the poison message has killed %d instances", h.kills)

	publish(150, 50)
	for i := range h.apps {
		old := h.apps[i]
		h.start(i)
		h.apps[i].Healthy()
		old.Stop()
	}
	h.proxy.cut()
	h.awaitJobs(100, 100)
}

func (h *hosting) endHealthy() {
	// A crash after the poison message has been republished, and before its ack, leaves two copies of it.
	shown := instance.Command(h.t, nil, "dlq", "show", "work", "-o", "json", "-c", h.config).Want(h.t, 0).Stdout
	others := slices.DeleteFunc(instance.Decode[[]deadLetter](h.t, shown), func(l deadLetter) bool { return l.ID == "poison" })
	if len(others) != 1 || others[0].ID != "dead-letter" {
		h.t.Errorf("got the dead letters %+v beside the poison message, want only the unknown task", others)
	}
	if list := h.command(0, "dlq", "list"); regexp.MustCompile(`deliver +[1-9]`).MatchString(list) {
		h.t.Errorf("got delayed jobs that were not delivered:\n%s", list)
	}
	instance.Contains(h.t, h.command(0, "dlq", "show", "work", "poison"), "instance_lost")
	instance.Contains(h.t, h.command(0, "delayed", "list"), "next-hour")
	if report := instance.Command(h.t, nil, "doctor", "-c", h.config, "--management", h.management).Stdout; strings.Contains(report, "of magne-actors") {
		h.t.Errorf("got a policy that still affects the queues magne.v1.*:\n%s", report)
	}
	for i := range h.apps { // await may replace an instance
		h.await("status --strict succeeds", func() (bool, any) {
			result := instance.Command(h.t, nil, "status", "--strict", "--socket", h.apps[i].Socket)
			return result.Code == 0, result.Stdout
		})
		h.apps[i].Stop()
	}
}

// refuseAQueue stops dead-lettering on the node, after which RabbitMQ refuses new quorum queues by
// closing the connection.
func (h *hosting) refuseAQueue() {
	eval(h.t, h.node, `ok = supervisor:terminate_child(rabbit_sup, rabbit_fifo_dlx_sup).`)
	setup := h.setup(0)
	setup.Pools += "new: {tasks: {hello: {builtin: echo}}}"
	h.apps = []*instance.App{instance.Launch(h.t, setup)}
	instance.Contains(h.t, h.awaitWarning("pool_stuck"), `queue "new"`, "cluster_not_formed", "restart that node")
	h.send("hook", "4")
	h.awaitJobs(4, 1)
	// RabbitMQ may confirm the first declaration, and then close the connection of the queue's consumer.
	if log := h.apps[0].Stderr.String(); strings.Count(log, "connection to the broker lost") > 1 {
		h.t.Errorf("got repeatedly lost connections:\n%s", log)
	}
	instance.RestartNode(h.t, h.node)
	h.apps[0].Healthy()
}
