package e2e_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// planned is what topology plan and apply print with -o json.
type planned struct {
	Product                                             string
	Create, Same, Differs, Accepted, Forbidden, Unknown int
	Blocked                                             bool
	Declared                                            *int
	Changes                                             []struct {
		Kind, Name, State, Why, Do string
		Differences                []struct{ Property string }
	}
}

// change returns what the plan says of a queue.
func (p *planned) queue(t testing.TB, name string) (state, why, do string) {
	t.Helper()
	for _, c := range p.Changes {
		if c.Kind == "queue" && c.Name == name {
			return c.State, c.Why, c.Do
		}
	}
	t.Fatalf("the plan has no queue %q: %+v", name, p)
	return
}

// vhost makes a virtual host of the test's own, with guest in it.
func vhost(t testing.TB, node *testenv.Node) (name, address string) {
	t.Helper()
	return node.VirtualHost(t)
}

// eval runs Erlang on the node: a single call of rabbitmqctl takes seconds on a busy
// machine, whatever it is for.
func eval(t testing.TB, node *testenv.Node, erlang string) {
	t.Helper()
	if out, err := node.Ctl(t.Context(), "eval", erlang); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// as is the address of a broker for another user and virtual host.
func as(t testing.TB, address, user, vhost string) string {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	name, password, _ := strings.Cut(user, ":")
	u.User, u.Path = url.UserPassword(name, password), "/"+vhost
	return u.String()
}

// Missing objects are reported, then created, and then left unchanged.
func TestTopology(t *testing.T) {
	t.Parallel()
	t.Run("RabbitMQ", func(t *testing.T) {
		t.Parallel()
		_, address := vhost(t, testenv.SharedNode(t))
		testTopology(t, instance.Dial(t, address))
	})
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		testTopology(t, instance.Dial(t, instance.StartBroker(t).URL))
	})
}

func testTopology(t *testing.T, r *instance.Queues) {
	s := instance.Setup{URL: r.URL, Pools: "work: {declare: passive, retry: {delay: memory}, tasks: {hello: {builtin: echo}}}\n" +
		"other: {retry: {delay: memory}, tasks: {bye: {builtin: echo}}}"}
	a := s.Write(t)
	command := func(code int, args ...string) planned {
		t.Helper()
		args = append(append([]string{"topology"}, args...), "-c", a.Config, "-o", "json", "--timeout", "5m")
		return instance.Decode[planned](t, instance.CommandIn(t, a.Dir, nil, nil, args...).Want(t, code).Stdout)
	}
	for range 2 { // a plan makes nothing
		if p := command(0, "plan"); p.Create != 10 || p.Same != 0 || p.Blocked {
			t.Fatalf("nothing is there: got %+v", p)
		}
	}
	command(1, "plan", "--exit-code")
	if p := command(0, "apply", "work"); *p.Declared != 6 {
		t.Errorf("apply for one pool: got %d declared", *p.Declared)
	}
	if p := command(0, "plan", "--exit-code", "work"); p.Same != 4 || p.Unknown != 2 {
		t.Errorf("plan of what was applied: got %+v", p)
	}
	if p := command(0, "apply", "--delays"); p.Create != 545+4 {
		t.Errorf("apply with delays: got %d to make", p.Create)
	}
	if p := command(0, "plan", "--delays", "--exit-code"); p.Create != 0 || p.Same != 2+4+9+106 {
		t.Errorf("plan with delays: got %d as they should be", p.Same)
	}

	// A worker that declares nothing, and a producer that does not use the default exchange.
	a.Again(t, s)
	a.Healthy()
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "--exchange", "magne.v1.x", "hello").Want(t, 0)
	a.Settled("work", 1)
	shown := instance.Decode[[]struct {
		Kind, Name string
		Arguments  map[string]any
		Consumers  *int
	}](t, instance.CommandIn(t, a.Dir, nil, nil, "topology", "show", "-c", a.Config, "-o", "json", "work").Want(t, 0).Stdout)
	if len(shown) != 6 || shown[3].Name != "work" || shown[3].Arguments["x-queue-type"] != "quorum" || *shown[3].Consumers != 1 {
		t.Errorf("show: got %+v", shown)
	}
	a.Stop()

	// Queues with other arguments: passive accepts them, and nothing is created if there is a conflict.
	for _, name := range []string{"work", "other"} {
		if _, err := r.Channel().QueueDelete(name, false, false, false); err != nil {
			t.Fatal(err)
		}
		r.Declare(name, nil)
	}
	r.Remove("magne.v1.x")
	for _, verb := range []string{"plan", "apply", "plan"} {
		p := command(1, verb)
		if state, why, do := p.queue(t, "other"); state != "differs" || !strings.Contains(why, "406") || !strings.Contains(do, "declare: existing in pools.other") {
			t.Errorf("%s: queue other is %s, %q, %q", verb, state, why, do)
		}
		if state, _, _ := p.queue(t, "work"); state != "accepted" || !p.Blocked || p.Create == 0 {
			t.Errorf("%s: queue work is %s, blocked %v", verb, state, p.Blocked)
		}
	}
	instance.CommandIn(t, a.Dir, nil, nil, "topology", "plan", "-c", a.Config, "nobody").Want(t, 2)
	instance.CommandIn(t, a.Dir, nil, nil, "topology", "plan", "-c", a.Config, "--url", "amqp://guest:guest@127.0.0.1:1/").Want(t, 3)
	instance.CommandIn(t, a.Dir, nil, nil, "topology", "show", "-c", a.Config, "--all").Want(t, 2)
}

// topologyByManagement: the API tells of bindings, and of each argument.
func topologyByManagement(t *testing.T, node *testenv.Node) {
	t.Helper()
	_, address := vhost(t, node)
	r := instance.Dial(t, address)
	a := instance.Setup{URL: address, Pools: "work: {retry: {delay: memory}, tasks: {hello: {builtin: echo}}}"}.Write(t)
	command := func(code int, args ...string) planned {
		t.Helper()
		args = append(append([]string{"topology"}, args...), "-c", a.Config, "-o", "json", "--management", node.Management)
		return instance.Decode[planned](t, instance.CommandIn(t, a.Dir, nil, nil, args...).Want(t, code).Stdout)
	}
	command(0, "apply")
	if p := command(0, "plan", "--exit-code"); p.Same != 6 || p.Unknown != 0 {
		t.Errorf("after apply: got %+v", p)
	}
	if err := r.Channel().QueueUnbind("work", "work", "magne.v1.x", nil); err != nil {
		t.Fatal(err)
	}
	if p := command(1, "plan", "--exit-code"); p.Create != 1 || p.Same != 5 {
		t.Errorf("a binding is gone: got %+v", p)
	}
	r.Remove("work")
	r.Declare("work", nil)
	p := command(1, "plan")
	for _, c := range p.Changes {
		if c.Kind == "queue" && c.Name == "work" && (c.State != "differs" || len(c.Differences) < 5) {
			t.Errorf("another queue: got %+v", c)
		}
	}
	got := instance.CommandIn(t, a.Dir, nil, nil, "topology", "show", "--all", "-c", a.Config, "--management", node.Management).Want(t, 0)
	if !strings.Contains(got.Stdout, "amq.topic") {
		t.Errorf("show --all: got %s", got.Stdout)
	}
	got = instance.CommandIn(t, a.Dir, nil, nil, "topology", "plan", "-c", a.Config, "--management", "http://guest:hunter2@127.0.0.1:1/").Want(t, 1)
	if !strings.Contains(got.Stderr, "continuing with AMQP only") || strings.Contains(got.Stdout+got.Stderr, "hunter2") {
		t.Errorf("an API that does not answer: %s", got.Stderr)
	}
}

// TestPermissions: users with exactly the rights that are documented can do what
// they must, and are told which right they lack for the rest.
func TestPermissions(t *testing.T) {
	t.Parallel()
	node := testenv.SharedNode(t)
	where, address := vhost(t, node)
	const retry = "retry: {max_attempts: 2, initial: 100ms, max: 100ms}"
	s := instance.Setup{Pools: "work: {declare: passive, " + retry + ", tasks: {hello: {builtin: echo}, fail: {builtin: fail}}}"}
	s.URL = address
	a := s.Write(t)
	users := map[string]string{}
	var erlang strings.Builder
	type permission struct{ Identity, Configure, Write, Read string }
	for _, p := range instance.Decode[[]permission](t, instance.CommandIn(t, a.Dir, nil, nil, "topology", "permissions", "--delays", "-c", a.Config, "-o", "json").Want(t, 0).Stdout) {
		name := where + "." + p.Identity
		fmt.Fprintf(&erlang, `rabbit_auth_backend_internal:add_user(<<%q>>, <<"hunter2">>, <<"test">>), `, name)
		fmt.Fprintf(&erlang, `rabbit_auth_backend_internal:set_permissions(<<%q>>, <<%q>>, <<%q>>, <<%q>>, <<%q>>, <<"test">>), `, name, where, p.Configure, p.Write, p.Read)
		users[p.Identity] = as(t, address, name+":hunter2", where)
	}
	eval(t, node, erlang.String()+"ok.")
	// by runs a command as a user, who needs no other configuration for it.
	by := func(identity string, code int, words string, args ...string) {
		t.Helper()
		got := instance.CommandIn(t, a.Dir, []string{"MAGNE_BROKER_URL=" + users[identity]}, nil, append(args, "-c", a.Config)...)
		if got.Code != code || !strings.Contains(got.Stdout+got.Stderr, words) || strings.Contains(got.Stdout+got.Stderr, "hunter2") {
			t.Errorf("%s: %v: exit %d, want %d with %q\n%s%s", identity, args, got.Code, code, words, got.Stdout, got.Stderr)
		}
	}
	// A user who may not create the queues is told in advance.
	by("worker", 1, "may not be created", "topology", "apply")
	by("producer", 1, "topology permissions", "topology", "plan")
	by("deployer", 0, "objects declared", "topology", "apply", "--delays", "--timeout", "5m")
	by("worker", 0, "If a queue lacks that binding", "topology", "plan", "--delays", "--timeout", "5m")
	exit := delayqueue.Exit("work").Bindings[0]
	if err := instance.Dial(t, address).Channel().QueueUnbind("work", exit.Key, exit.Exchange, nil); err != nil {
		t.Fatal(err)
	}

	s.Env = []string{"MAGNE_BROKER_URL=" + users["worker"]}
	a.Again(t, s)
	a.Healthy()
	by("producer", 0, "confirmed", "publish", "--exchange", "magne.v1.x", "hello")
	by("producer", 0, "confirmed", "publish", "--exchange", "magne.v1.x", "fail")
	by("producer", 0, "confirmed", "publish", "--exchange", "magne.v1.x", "--in", "200ms", "hello")
	a.Settled("work", 4) // with the retry, and by the binding that the worker has made again
	by("operator", 0, "max_attempts", "queue", "peek", "magne.v1.dead.work")
	by("operator", 0, "fail", "dlq", "show", "work")
	by("operator", 0, "", "dlq", "replay", "--all", "work")
	a.Settled("work", 6)
	by("operator", 0, "", "dlq", "drop", "--all", "--yes", "work")
	a.Stop()
	by("operator", 0, "", "queue", "purge", "--yes", "work")
	if _, err := instance.Dial(t, users["operator"]).Channel().QueueDeclare("magne.v1.lock.delay.0.1", false, false, true, false, nil); err != nil {
		t.Errorf("the operator cannot take the lock on a delay queue: %v", err)
	}

	by("producer", 1, "amq.default", "publish", "hello")
	by("producer", 1, "permission read", "queue", "peek", "work")
	by("worker", 1, "permission configure", "queue", "declare", "another")
	by("worker", 1, "permission read", "queue", "peek", "magne.v1.dead.work")
	by("worker", 1, "write permission", "publish", "--exchange", "magne.v1.x", "hello")
	by("operator", 1, "permission configure", "queue", "delete", "--yes", "work")
}
