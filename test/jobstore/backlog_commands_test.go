package jobstore

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/internal/program/selection"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const hourlyHello = "\nthrottles: {'task:hello': {rate: 1/h}}"

func sendHellos(r *instance.Queues, prefix string, n int) {
	for i := range n {
		r.Publish("work", amqp091.Publishing{MessageId: fmt.Sprint(prefix, i), Body: []byte(`{"task": "hello", "args": ["newsletter"]}`)})
	}
}

func awaitOutput(t *testing.T, a *instance.App, text string, args ...string) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%v prints %q", args, text), func() (bool, any) {
		out := instance.Command(t, nil, append(args, "--socket", a.Socket)...)
		return strings.Contains(out.Stdout, text), out
	})
}

func TestCommandsOnAStoredBacklog(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		setup := instance.Setup{
			URL: r.URL, HTTP: true, Pools: "work: {store: true, tasks: {hello: {builtin: echo}}}",
			Top: sqliteStore(t, "") + hourlyHello + "\nfleet: {operators: [somebody-else]}",
		}
		a := instance.Start(t, setup)
		command := func(code int, args ...string) string {
			t.Helper()
			out := instance.Command(t, nil, append(args, "-c", a.Config)...).Want(t, code)
			return out.Stdout + out.Stderr
		}
		record := func(id string) jobstore.Record { return must(jobsOf(a).Get(t.Context(), id))(t) }
		sendHellos(r, "first", 1)
		awaitRecords(t, a, jobstore.Filter{State: jobstore.Done}, 1)
		sendHellos(r, "j", 20)
		awaitRecords(t, a, jobstore.Filter{State: jobstore.Waiting}, 20)

		a.Stop()
		instance.Contains(t, command(0, "delayed", "list"), "the result is incomplete")
		instance.Contains(t, command(1, "delayed", "cancel", "--all", "--yes"), "the result is incomplete")
		instance.Contains(t, command(1, "queue", "purge", "work", "--yes"), "may be left in the job store")
		a.Again(t, setup)
		awaitOutput(t, a, "20 jobs wait in the job store for the throttle task:hello", "status")
		awaitOutput(t, a, "20 jobs wait for the throttle task:hello", "why", "work")
		testenv.Eventually(t, "the metrics count the backlog", func() (bool, any) {
			_, text := a.Get("/metrics")
			return strings.Contains(text, `magne_tasks_waiting{pool="work"} 20`), text
		})
		instance.Contains(t, a.Look(0, "job", "status", "j3"), "the throttle task:hello")
		want(t, "the listed jobs", strings.Count(command(0, "delayed", "list", "--kind", "deferred"), "deferred by task:hello"), 20)
		instance.Contains(t, command(0, "delayed", "list", "--limit", "5"), "only the oldest 5")
		instance.Contains(t, command(0, "delayed", "show", "j3"), "waits in the job store", "newsletter")
		instance.Contains(t, command(0, "delayed", "cancel", "--task", "hello", "--dry-run"), "would cancel 20 deferred jobs")
		instance.Contains(t, command(0, "delayed", "cancel", "j3"), "cancelled 1 deferred job")
		want(t, "a cancelled job", record("j3").State, jobstore.Cancelled)
		instance.Contains(t, command(0, "delayed", "reschedule", "j4", "--in", "8m"), "rescheduled 1 of 1")
		want(t, "a rescheduled job is due later", record("j4").Due.Sub(record("j5").Updated).Minutes() > 7, true)
		want(t, "the jobs that the web UI deletes", cancelLikeTheWebUI(t, r, "j5"), 1)

		instance.Contains(t, command(1, "queue", "delete", "work", "--yes", "--if-empty"), "is not empty")
		instance.Contains(t, command(0, "queue", "purge", "work", "--yes"), "also removed 18 messages", "keep the jobs that they have prefetched")
		awaitRecords(t, a, jobstore.Filter{State: jobstore.Cancelled}, 20)

		sendHellos(r, "k", 3)
		awaitRecords(t, a, jobstore.Filter{State: jobstore.Waiting}, 3)
		instance.Contains(t, command(0, "queue", "delete", "work", "--yes"), "also removed 3 messages")
		awaitRecords(t, a, jobstore.Filter{State: jobstore.Cancelled}, 23)
	})
}

// Otherwise `delayed reschedule` could publish a job that the purge reports as deleted.
func TestAPurgeOfStoredJobsWaitsForADelayedCommand(t *testing.T) {
	t.Parallel()
	r := instance.Dial(t, instance.StartBroker(t).URL)
	a := instance.Start(t, instance.Setup{URL: r.URL, Pools: "work: {store: true, tasks: {hello: {builtin: echo}}}", Top: sqliteStore(t, "") + hourlyHello})
	sendHellos(r, "j", 21)
	awaitOutput(t, a, "20 jobs wait in the job store", "status")
	const lock = "magne.v1.lock.delay.all"
	must(r.Ch.QueueDeclare(lock, false, false, true, false, nil))(t)
	purge := instance.Spawn(t, t.TempDir(), nil, nil, "queue", "purge", "work", "--yes", "-c", a.Config)
	purge.Says("waiting for another command")
	awaitRecords(t, a, jobstore.Filter{State: jobstore.Waiting}, 20)
	must(r.Ch.QueueDelete(lock, false, false, false))(t)
	want(t, "the exit status", purge.Wait(), 0)
	awaitRecords(t, a, jobstore.Filter{State: jobstore.Cancelled}, 20)
}

func cancelLikeTheWebUI(t *testing.T, r *instance.Queues, id string) int {
	service := messages.Service{Dialer: amqp.Dialer{URL: r.URL}}
	var keys []selection.Key
	must(service.FindDelayed(t.Context(), id, func(_ *broker.Delivery, j messages.DelayedJob) { keys = append(keys, j.Key) }))(t)
	shown := must(selection.Parse(selection.Encode(keys...)))(t)
	return must(service.Cancel(t.Context(), messages.Selection{Shown: shown}))(t)
}

func TestPurgeLeavesNoLimitedJob(t *testing.T) {
	t.Parallel()
	for _, records := range []bool{false, true} {
		t.Run(fmt.Sprint("records=", records), func(t *testing.T) {
			t.Parallel()
			r := instance.Dial(t, instance.StartBroker(t).URL)
			a := instance.Start(t, instance.Setup{
				URL: r.URL, Top: sqliteStore(t, "") + hourlyHello,
				Pools: fmt.Sprintf("work: {store: %t, tasks: {hello: {builtin: echo}}}", records),
			})
			sendHellos(r, "first", 1)
			a.Settled("work", 1)
			sendHellos(r, "j", 200)
			out := instance.Command(t, nil, "queue", "purge", "work", "--yes", "-o", "json", "-c", a.Config).Want(t, 0)
			purged := instance.Decode[[]messages.PurgeResult](t, out.Stdout)[0]
			want(t, "the purged jobs", purged.Messages+purged.Deferred, 200)
			a.Says("the pause for a purge has ended")
		})
	}
}

func TestPermissionsForAStoredBacklog(t *testing.T) {
	t.Parallel()
	node, host := testenv.SharedNode(t), testenv.Name(t)
	must(node.Eval(t.Context(), fmt.Sprintf(`ok = rabbit_vhost:add(<<%q>>, <<"guest">>)`, host)))(t)
	addUser := func(p topology.Permission) string {
		name := host + p.Identity
		must(node.Eval(t.Context(), fmt.Sprintf(`U = <<%q>>, rabbit_auth_backend_internal:add_user(U, <<"secret">>, U),
			ok = rabbit_auth_backend_internal:set_permissions(U, <<%q>>, <<%q>>, <<%q>>, <<%q>>, U)`, name, host, p.Configure, p.Write, p.Read)))(t)
		address := must(url.Parse(node.URL))(t)
		address.User = url.UserPassword(name, "secret")
		return address.JoinPath(host).String()
	}
	r := instance.Dial(t, addUser(topology.Permission{Identity: "all", Configure: ".*", Write: ".*", Read: ".*"}))
	a := instance.Start(t, instance.Setup{URL: r.URL, Top: sqliteStore(t, "") + hourlyHello, Pools: "work: {store: true, tasks: {hello: {builtin: echo}}}"})
	sendHellos(r, "first", 1)
	awaitRecords(t, a, jobstore.Filter{State: jobstore.Done}, 1)
	sendHellos(r, "j", 3)
	awaitRecords(t, a, jobstore.Filter{State: jobstore.Waiting}, 3)

	sender := addUser(topology.Permission{Identity: "sender", Configure: "reply", Write: ".*", Read: "reply|delay"})
	refused := instance.Command(t, nil, "delayed", "cancel", "--all", "--yes", "--url", sender).Want(t, 1)
	instance.Contains(t, refused.Stderr, "the result is incomplete", "an operator's permissions")

	roles := instance.Decode[[]topology.Permission](t, instance.Command(t, nil, "topology", "permissions", "--delays", "-c", a.Config, "-o", "json").Want(t, 0).Stdout)
	operator := addUser(roles[len(roles)-1])
	instance.Contains(t, instance.Command(t, nil, "delayed", "list", "--url", operator).Want(t, 0).Stdout, "j2")
	instance.Contains(t, instance.Command(t, nil, "queue", "purge", "work", "--yes", "--url", operator).Want(t, 0).Stdout, "also removed 3 messages")
}
