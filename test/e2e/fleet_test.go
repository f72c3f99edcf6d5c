package e2e_test

import (
	"crypto/rand"
	"fmt"
	"net/url"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// said runs a command with the configuration of an instance, and wants the texts in its output.
func said(a *instance.App, code int, command string, wants ...string) {
	a.T.Helper()
	r := withConfig(a, command).Want(a.T, code)
	instance.Contains(a.T, r.Stdout+r.Stderr, wants...)
}

func withConfig(a *instance.App, command string) instance.Result {
	a.T.Helper()
	return instance.Command(a.T, nil, append(strings.Fields(command), "-c", a.Config)...)
}

func TestFleetCommands(t *testing.T) {
	t.Parallel()
	r, e := instance.Dial(t, instance.StartBroker(t).URL), instance.NewEndpoint(t)
	start := func(name string) *instance.App {
		a := instance.Launch(t, instance.Setup{URL: r.URL, Top: "fleet: {name: " + name + "}", Pools: "p: {tasks: {hook: {http: {url: " + e.URL + "}}}}"})
		a.Healthy()
		return a
	}
	send := func(id string) {
		r.Publish("p", amqp091.Publishing{MessageId: id, Body: []byte(`{"task":"hook","args":["` + id + `"]}`)})
	}
	a := start("a")
	e.Hold()
	send("runs")
	e.HasBegun(t, 1)
	said(a, 0, "pause p --all --keep --reason move", "p is paused on a[", "by guest until")
	send("waits")
	b := start("b")
	said(b, 0, "why p", `"move"`, "resume p --all")
	said(b, 1, "resume p", "with --all")
	said(b, 0, "tasks --all", "runs", "1 job on a[", ", b[")
	elsewhere := func(env ...string) instance.Result { // as on a machine without a file or an instance
		dir := t.TempDir()
		env = append(env, "MAGNE_CONTROL_SOCKET="+dir+"/none")
		return instance.CommandIn(t, dir, env, nil, "tasks", "--all")
	}
	instance.Contains(t, elsewhere("MAGNE_BROKER_URL="+r.URL).Want(t, 0).Stdout, "1 job on a[")
	instance.Contains(t, elsewhere().Want(t, 2).Stderr, "magne.yaml", "--url")
	said(b, 0, "cancel runs --all", "1 running job")
	said(b, 0, "cancel waits --all", "0 running jobs")
	said(b, 0, "scale p 3 --all", "p has 3 workers on a[", ", b[")
	said(b, 2, "scale q 3 --all", "no instance has a pool q")
	said(b, 0, "resume p --all")
	r.Holds(instance.Dead("p"), 2)
	if got := e.BegunRuns(); len(got) != 1 {
		t.Errorf("got the runs %v, want only the first", got)
	}
	e.Release()
	said(b, 0, "dlq replay p --reason cancelled")
	e.HasDone(t, 2)

	if err := testenv.Freeze(b.Cmd.Process); err != nil {
		t.Fatal(err)
	}
	said(a, 1, "pause p --all", "p is paused on a[", "]: no answer", "may still take effect")
	b.Kill()
	a.Stop()
	said(a, 3, "resume p --all", "no instance of a fleet answers")
}

// TestFleetWithLeastRights: what `topology permissions` prints is enough for RabbitMQ.
func TestFleetWithLeastRights(t *testing.T) {
	t.Parallel()
	node, vhost := testenv.SharedNode(t), "fleet"+strings.ToLower(rand.Text()[:8])
	as := func(identity string) string {
		u, _ := url.Parse(node.URL)
		u.User, u.Path = url.UserPassword(vhost+identity, "secret"), "/"+vhost
		return u.String()
	}
	setup := instance.Setup{
		URL: as("worker"), HTTP: true, Pools: "p: {declare: passive, retry: {delay: memory}, tasks: {hello: {builtin: echo}}}",
		Top: "fleet: {operators: [" + vhost + "operator]}\nschedules: {hello: {cron: '0 0 29 2 *'}}",
	}
	config := setup.Write(t).Config
	printed := instance.Command(t, nil, "topology", "permissions", "-c", config, "-o", "json").Want(t, 0).Stdout
	erlang := []string{fmt.Sprintf(`rabbit_vhost:add(<<%q>>, <<"test">>)`, vhost)}
	for _, p := range instance.Decode[[]map[string]string](t, printed) {
		erlang = append(erlang, fmt.Sprintf(`rabbit_auth_backend_internal:add_user(<<%[1]q>>, <<"secret">>, <<"test">>), `+
			`rabbit_auth_backend_internal:set_permissions(<<%[1]q>>, <<%q>>, <<%q>>, <<%q>>, <<%q>>, <<"test">>)`,
			vhost+p["identity"], vhost, p["configure"], p["write"], p["read"]))
	}
	if out, err := node.Eval(t.Context(), strings.Join(erlang, ", ")+"."); err != nil {
		t.Fatal(out, err)
	}
	by := func(identity string, code int, command string) string {
		env := []string{"MAGNE_BROKER_URL=" + as(identity)}
		return instance.CommandIn(t, t.TempDir(), env, nil, append(strings.Fields(command), "-c", config)...).Want(t, code).Stdout
	}
	by("deployer", 0, "topology apply")
	instance.Contains(t, by("producer", 1, "doctor"), "needed to lead the fleet", "needed to send fleet messages")
	a := instance.Start(t, setup)
	said(a, 1, "schedule trigger hello", "add it to fleet.operators")
	instance.Contains(t, by("operator", 0, "schedule trigger hello"), "schedule/hello/")
	a.Settled("p", 1)
	by("operator", 0, "schedule pause hello --reason holidays")
	said(a, 0, "why schedules", "hello is paused by "+vhost+`operator: "holidays"`)
	_, figures := a.Get("/metrics")
	instance.Contains(t, figures, "magne_fleet_leader 1", `magne_schedule_fires_total{schedule="hello"} 1`, `magne_fleet_refused_total{reason="user"} 1`)
	a.Stop()
}
