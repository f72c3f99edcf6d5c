package doctest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The other tests call RabbitMQ's functions directly, because rabbitmqctl takes seconds to start.
func TestRabbitmqctlRunsThePrintedCommands(t *testing.T) {
	testenv.Extended(t)
	testenv.Require4(t)
	t.Parallel()
	node := testenv.SharedNode(t)
	vhost, url := node.VirtualHost(t)
	ctl := func(args ...string) string {
		t.Helper()
		out, err := node.Ctl(t.Context(), append(args, "--silent")...) // with this flag, Ctl starts the real program
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	a := instance.Setup{URL: url, Pools: "work: {tasks: {hello: {builtin: echo}}}"}.Write(t)
	topology := func(args ...string) string {
		return instance.CommandIn(t, a.Dir, nil, nil, append([]string{"topology", "-c", a.Config}, args...)...).Want(t, 0).Stdout
	}
	topology("apply", "--delays=false")
	users := []string{"deployer", "worker", "producer", "operator"}
	for _, user := range users {
		if _, err := node.Ctl(t.Context(), "add_user", vhost+user, "unused"); err != nil {
			t.Fatal(err)
		}
	}
	script := topology("policy") + topology("permissions", "--prefix", vhost) +
		strings.Replace(read(t, "docs/reference/dead-letters.md"), " -p / ", " -p '"+vhost+"' ", 1)
	for _, line := range regexp.MustCompile(`(?m)^rabbitmqctl (.*)$`).FindAllStringSubmatch(script, -1) {
		words, err := instance.Prepare(a.Dir, "sh", "-c", `printf '%s\n' `+line[1]).Output()
		if err != nil {
			t.Fatalf("%s: %v", line[0], err)
		}
		ctl(strings.Split(strings.TrimSuffix(string(words), "\n"), "\n")...)
	}
	instance.Contains(t, ctl("list_permissions", "-p", vhost), users...)
	instance.Contains(t, ctl("list_policies", "-p", vhost), "\tmagne-actors\t")
	instance.Contains(t, ctl("list_queues", "-p", vhost, "name", "policy"), "magne.v1.dead.work\tmagne-actors-dead-letters")
}
