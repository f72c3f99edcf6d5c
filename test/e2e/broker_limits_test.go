package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// setLimit sets max-connections or max-queues of a virtual host.
func setLimit(t *testing.T, node *testenv.Node, vhost, limit string, n int) {
	t.Helper()
	eval(t, node, fmt.Sprintf(`ok = rabbit_vhost_limit:update_limit(<<%q>>, <<%q>>, %d, <<"test">>).`, vhost, limit, n))
}

// countQueues returns how many queues of a virtual host have a name that begins with prefix.
func countQueues(t *testing.T, node *testenv.Node, vhost, prefix string) int {
	t.Helper()
	out, err := node.Eval(t.Context(), fmt.Sprintf(
		`length([N || {resource, _, _, N} <- rabbit_amqqueue:list_names(<<%q>>), string:prefix(N, %q) =/= nomatch])`, vhost, prefix))
	n, notNumber := strconv.Atoi(out)
	if err != nil || notNumber != nil {
		t.Fatalf("count the queues: got %q, %v", out, err)
	}
	return n
}

func holdsQueues(t *testing.T, node *testenv.Node, vhost, prefix string, want int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%d queues named %s*", want, prefix), func() (bool, any) {
		got := countQueues(t, node, vhost, prefix)
		return got == want, got
	})
}

func TestDeadLettersArePublishedAtTheConnectionLimit(t *testing.T) {
	t.Parallel()
	node := testenv.SharedNode(t)
	for _, allowed := range []int{1, 3} {
		t.Run(fmt.Sprint(allowed), func(t *testing.T) {
			where, address := vhost(t, node)
			r := instance.Dial(t, address)
			setLimit(t, node, where, "max-connections", allowed+1) // the test has one
			a := instance.Start(t, instance.Setup{URL: address, Pools: "work: {tasks: {hello: {builtin: echo}}}"})
			a.Says(`"warning raised","kind":"connection_limit"`)
			r.Task("work", "no-such-task", 1)
			r.Holds(instance.Dead("work"), 1)
			instance.Contains(t, a.Look(1, "status", "--strict"), "control.probe_interval")
			if shared := strings.Contains(a.Stderr.String(), "allows no second connection"); shared != (allowed == 1) {
				t.Errorf("got %t for publishing on the connection for consuming, want that only with one connection", shared)
			}
			a.Stop()
		})
	}
}

func TestRefusedDelayQueuesAffectOnlyTheirJob(t *testing.T) {
	t.Parallel()
	node := testenv.SharedNode(t)
	where, address := vhost(t, node)
	setLimit(t, node, where, "max-queues", 45)
	e := instance.NewEndpoint(t)
	a := instance.Start(t, instance.Setup{URL: address, Pools: instance.Hook("work", e.URL, "")})
	command := func(code int, args ...string) string {
		t.Helper()
		result := instance.Command(t, nil, append(args, "-c", a.Config)...).Want(t, code)
		return result.Stdout + result.Stderr
	}
	instance.Contains(t, command(1, "topology", "apply"), "106 queues are missing", "--max-delay 30s")
	holdsQueues(t, node, where, "magne.v1.delay.", 0)

	command(0, "publish", "--in", "1500ms", "hook", "1")
	holdsQueues(t, node, where, "magne.v1.delay.", 15)
	instance.Contains(t, command(1, "publish", "--in", "1h", "hook", "2"), `"magne.v1.delay.2.`, "max-queues")
	holdsQueues(t, node, where, "magne.v1.room.", 0)
	if got := countQueues(t, node, where, "magne.v1.delay."); got > 45-8-3 {
		t.Errorf("got %d delay queues, want room for 8 other queues", got)
	}
	command(0, "publish", "--in", "3s", "hook", "3")
	command(0, "publish", "--in", "30s", "hook", "4")
	instance.Contains(t, command(0, "delayed", "list"), "hook")
	command(0, "topology", "apply", "--max-delay", "30s")
	e.HasDone(t, 2)
	a.Stop()
}

func TestTopologyApplyCountsTheRoomUnderAQueueLimit(t *testing.T) {
	t.Parallel()
	node := testenv.SharedNode(t)
	where, address := vhost(t, node)
	instance.Dial(t, address).Declare("theirs", nil)
	setLimit(t, node, where, "max-queues", 100)
	config := filepath.Join(t.TempDir(), "magne.yaml")
	text := fmt.Sprintf("version: 1\nbroker: {url: %q}\npools: {work: {tasks: {hello: {builtin: echo}}}}\n", address)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	instance.Contains(t, instance.Command(t, nil, "topology", "apply", "-c", config).Want(t, 1).Stderr, "there is room for 99")
	if got := countQueues(t, node, where, "magne."); got != 0 {
		t.Errorf("got %d queues, want none", got)
	}
}
