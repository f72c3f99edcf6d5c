package e2e_test

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

var limitRounds = flag.Int("limit.rounds", 25, "how often the tests of delivery limits repeat each action; RabbitMQ 4 has a default limit of 20")

// limitedPool is a pool p on queues that may have a delivery limit.
type limitedPool struct {
	queue, dead string
	yaml        string // further keys of the pool
}

// limitedPools declares the queues of each kind that `run` does not declare itself.
func limitedPools() map[string]func(*instance.Queues) limitedPool {
	return map[string]func(*instance.Queues) limitedPool{
		"own": func(r *instance.Queues) limitedPool {
			queue := r.Name("")
			return limitedPool{queue, instance.Dead(queue), ""}
		},
		"celery": func(r *instance.Queues) limitedPool {
			queue := r.Name("")
			return limitedPool{queue, instance.Dead(queue), "codec: celery\nqueue_arguments: {x-queue-type: quorum}"}
		},
		"dramatiq": func(r *instance.Queues) limitedPool { // as with default_queue_type = quorum
			queue := r.Name("")
			r.RemoveAtEnd(queue + ".XQ")
			r.Declare(queue+".XQ", amqp091.Table{"x-queue-type": "quorum", "x-message-ttl": int64(604_800_000)})
			r.Declare(queue, amqp091.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue + ".XQ"})
			return limitedPool{queue, queue + ".XQ", "codec: dramatiq\ndeclare: passive"}
		},
		"passive": func(r *instance.Queues) limitedPool {
			queue := r.Name("")
			if err := r.Ch.ExchangeDeclare("magne.v1.dead", "direct", true, false, false, false, nil); err != nil {
				r.T.Fatal(err)
			}
			for _, name := range []string{queue, instance.Dead(queue)} {
				r.Declare(name, amqp091.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(2)})
			}
			return limitedPool{queue, instance.Dead(queue), "declare: passive\ndelivery_limit: 2"}
		},
	}
}

func onLimitedPools(t *testing.T, test func(*testing.T, *instance.Queues, limitedPool)) {
	instance.OnBoth(t, func(t *testing.T, shared *instance.Queues) {
		for kind, declare := range limitedPools() {
			t.Run(kind, func(t *testing.T) {
				if kind == "celery" || kind == "dramatiq" {
					testenv.Extended(t)
				}
				t.Parallel()
				r := instance.Dial(t, shared.URL)
				test(t, r, declare(r))
			})
		}
	})
}

// fillNumbered publishes n messages, of which every second one has no id, and returns their bodies.
func fillNumbered(r *instance.Queues, queue, work string, n int) (bodies []string) {
	for i := range n {
		p := amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: fmt.Appendf(nil, `{"task":"hook","args":[%d]}`, i)}
		p.Headers = (amqp091.Table{"x-reason": "timeout", "x-queue": work})
		if i%2 == 0 {
			p.MessageId = strconv.Itoa(i)
		}
		r.Publish(queue, p)
		bodies = append(bodies, string(p.Body))
	}
	return bodies
}

func wantBodies(t *testing.T, r *instance.Queues, queue string, want []string) {
	t.Helper()
	var got []string
	for _, d := range r.Take(queue, len(want)) {
		got = append(got, string(d.Body))
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("%s: got %q, want %q", queue, got, want)
	}
}

// TestReadingLosesNothing repeats each command by itself, so that no other command resets the
// counts that it raises.
func TestReadingLosesNothing(t *testing.T) {
	testenv.Slow(t)
	onLimitedPools(t, func(t *testing.T, r *instance.Queues, p limitedPool) {
		const n = 6
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: instance.Hook(p.queue, "http://"+instance.FreeAddress(t)+"/unused", p.yaml)})
		a.Look(0, "pause", "p")
		awaitConsumers(t, r, p.queue, 0)
		waiting, dead := fillNumbered(r, p.queue, p.queue, n), fillNumbered(r, p.dead, p.queue, n)
		ids := func() (list []string) {
			for _, l := range instance.Decode[[]deadLetter](t, a.Look(0, "dlq", "show", "p", "-o", "json")) {
				list = append(list, l.ID)
			}
			return slices.Sorted(slices.Values(list))
		}
		before := ids()
		for _, command := range []string{
			"dlq list", "dlq groups p", "dlq show p --limit 2", "dlq show p 2", "dlq export p -",
			"dlq replay p --all --dry-run", "dlq drop p --all --dry-run", "queue peek -n 2 " + p.dead, "queue peek " + p.queue,
		} {
			for range *limitRounds {
				a.Look(0, strings.Fields(command)...)
			}
			r.Holds(p.dead, n)
		}
		for range *limitRounds {
			webPage(t, a, http.MethodPost, "dead/read")
		}
		instance.Contains(t, webPage(t, a, http.MethodGet, "dead"), "6 times")
		if after := ids(); !slices.Equal(after, before) {
			t.Errorf("got the ids %q, want %q", after, before)
		}
		wantBodies(t, r, p.dead, dead)
		wantBodies(t, r, p.queue, waiting)
	})
}

// webPage asks the web UI through the control socket, which needs no sign-in, and wants the status 200.
func webPage(t *testing.T, a *instance.App, method, path string) string {
	t.Helper()
	url := "http://localhost/ui/" + path
	request, err := http.NewRequestWithContext(t.Context(), method, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Transport: control.Client{Socket: a.Socket}.Transport(), Timeout: testenv.Timeout}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: got %s, %v: %s", url, response.Status, err, body)
	}
	return string(body)
}

func awaitConsumers(t *testing.T, r *instance.Queues, queue string, n int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%s has %d consumers", queue, n), func() (bool, any) {
		q, err := r.Ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		return err == nil && q.Consumers == n, q
	})
}

// TestRequeueingLosesNothing has one task block the only worker while the others go back and forth.
func TestRequeueingLosesNothing(t *testing.T) {
	testenv.Slow(t)
	onLimitedPools(t, func(t *testing.T, r *instance.Queues, p limitedPool) {
		const n = 7
		e := instance.NewEndpoint(t)
		e.Hold()
		setup := instance.Setup{
			URL: r.URL, Top: "shutdown: 50ms",
			Pools: instance.Hook(p.queue, e.URL+"?round=0", "workers: 1\nwatermarks: {high: 20, low: 10}\nshutdown: 50ms\ntimeout: 20m\n"+p.yaml),
		}
		a := instance.Start(t, setup)
		instance.CommandIn(t, a.Dir, nil, instance.Numbers(0, n), "publish", "-c", a.Config, "--queue", p.queue, "hook", "--from", "-").Want(t, 0)
		begun := 0
		delivered := func() {
			total := 0
			testenv.Eventually(t, "a task has begun again", func() (bool, any) {
				total = 0
				for _, runs := range e.BegunRuns() {
					total += runs
				}
				return total > begun, total
			})
			begun = total
			r.Holds(p.queue, 0)
		}
		delivered()
		for range *limitRounds {
			a.Look(0, "pause", "p")
			r.Holds(p.queue, n-1)
			a.Look(0, "resume", "p")
			r.Holds(p.queue, 0)
		}
		for round := range *limitRounds {
			a.Rewrite(fmt.Sprint("round=", round), fmt.Sprint("round=", round+1))
			a.Look(0, "reload")
			delivered()
		}
		for range *limitRounds {
			a.Stop()
			r.Holds(p.queue, n)
			a.Again(t, setup)
			delivered()
		}
		e.Release()
		testenv.Eventually(t, "every task is done", func() (bool, any) { return len(e.DoneRuns()) == n, e.DoneRuns() })
		a.Stop()
		r.Holds(p.dead, 0)
	})
}

// policyJobs is the number of jobs in TestALimitInAPolicyDeletesNoJob.
const policyJobs = 6

// TestALimitInAPolicyDeletesNoJob returns waiting jobs more often than a policy allows that the pool does not know.
// A pool with one worker is not paused, because it keeps the order through pauses instead.
func TestALimitInAPolicyDeletesNoJob(t *testing.T) {
	for _, way := range []struct {
		name       string
		workers    int
		ackTimeout string
		returnJobs func(t *testing.T, a *instance.App, r *instance.Queues, times int)
	}{
		{"ack timeout, one worker", 1, "2s", awaitIsolations},
		{"ack timeout", 2, "2s", awaitIsolations},
		{"pause and peek", 2, "30m", pauseAndPeek},
	} {
		for _, codec := range []string{"celery", "dramatiq"} {
			for _, limit := range []int{1, 2, 3, 5} {
				t.Run(fmt.Sprintf("%s/%s/%d", way.name, codec, limit), func(t *testing.T) {
					if codec != "celery" || limit != 2 {
						testenv.Extended(t)
					}
					t.Parallel()
					node := testenv.SharedNode(t)
					vhost, url := node.VirtualHost(t)
					eval(t, node, fmt.Sprintf(`ok = rabbit_policy:set(<<%q>>, <<"limit">>, <<"^work$">>, [{<<"delivery-limit">>, %d}], 0, <<"queues">>, <<"test">>).`, vhost, limit))
					e := instance.NewEndpoint(t)
					e.Hold()
					pool := fmt.Sprintf("codec: %s\nqueue_arguments: {x-queue-type: quorum}\nworkers: %d\nwatermarks: {high: 20, low: 10}\ntimeout: 20m", codec, way.workers)
					a := instance.Start(t, instance.Setup{URL: url, Pools: instance.Hook("work", e.URL, pool), Env: []string{"MAGNE_BROKER_ACK_TIMEOUT=" + way.ackTimeout}})
					instance.PublishNumbers(t, a, "hook", 0, policyJobs)
					e.HasBegun(t, way.workers)
					way.returnJobs(t, a, instance.Dial(t, url), limit+2)
					e.Release()
					e.HasDone(t, policyJobs)
				})
			}
		}
	}
}

func awaitIsolations(t *testing.T, a *instance.App, _ *instance.Queues, times int) {
	testenv.Eventually(t, "the waiting jobs have returned because of the ack timeout", func() (bool, any) {
		returns := strings.Count(a.Stderr.String(), "starting a new consumer")
		return returns >= times, returns
	})
}

func pauseAndPeek(_ *testing.T, a *instance.App, r *instance.Queues, times int) {
	const waiting = policyJobs - 2
	for round := range times {
		a.UntilNode("router:p", "the pool holds all jobs", func(router *supervisor.Node) bool { return instance.Number(router.InFlight) == policyJobs })
		a.Look(0, "pause", "p")
		r.Holds("work", waiting)
		if round == times-1 {
			for range times {
				a.Look(0, "queue", "peek", "work")
				r.Holds("work", waiting)
			}
		}
		a.Look(0, "resume", "p")
	}
}

// TestReadingDelayedTasks: a copy would start its delay again, so delayed tasks return in place.
func TestReadingDelayedTasks(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		queue := r.Name("")
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: "p: {queue: " + queue + ", tasks: {echo: {builtin: echo}}}"})
		a.PublishTo(queue, 3, "echo", "--in", "10h")
		for range *limitRounds {
			testenv.Eventually(t, "three tasks wait", func() (bool, any) {
				got := instance.Command(t, nil, "delayed", "list", "--url", r.URL, "--queue", queue, "-o", "json")
				return got.Code == 0 && strings.Count(got.Stdout, `"echo"`) == 3, got
			})
		}
	})
}

// TestExportToAClosedPipe: `dlq export - | head` must not kill the command while it holds messages.
func TestExportToAClosedPipe(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		p := limitedPools()["passive"](r)
		for range 3 {
			r.Publish(p.dead, amqp091.Publishing{Body: make([]byte, 10_000)})
		}
		for range 5 {
			read, write, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			read.Close()
			cmd := instance.Prepare(t.TempDir(), instance.Program(t), "dlq", "export", p.queue, "-", "--url", r.URL)
			cmd.Stdout = write
			err = cmd.Run()
			write.Close()
			if cmd.ProcessState.ExitCode() != 1 {
				t.Fatalf("got %v, want exit status 1", err)
			}
		}
		r.Holds(p.dead, 3)
	})
}

// TestReadingWithoutWritePermission: the commands refuse with advice, and the message stays.
func TestReadingWithoutWritePermission(t *testing.T) {
	r, user := instance.Begin(t)
	p := limitedPools()["passive"](r)
	dead := fillNumbered(r, p.dead, p.queue, 1)
	if _, err := testenv.SharedNode(t).Eval(t.Context(), fmt.Sprintf(`ok = rabbit_auth_backend_internal:add_user(<<%[1]q>>, <<"reader">>, <<"test">>),
		ok = rabbit_auth_backend_internal:set_permissions(<<%[1]q>>, <<"/">>, <<"^$">>, <<"^$">>, <<".*">>, <<"test">>).`, user)); err != nil {
		t.Fatal(err)
	}
	url := strings.Replace(r.URL, "guest:guest", user+":reader", 1)
	for _, command := range []string{"dlq show " + p.queue, "dlq export " + p.queue + " -", "queue peek " + p.dead} {
		got := instance.Command(t, nil, append(strings.Fields(command), "--url", url)...).Want(t, 1)
		instance.Contains(t, got.Stderr, "delivery limit", "write permission on the exchange amq.default", "--in-place")
	}
	a := instance.Setup{URL: url, Pools: "p: {queue: " + p.queue + ", tasks: {echo: {builtin: echo}}}"}.Write(t)
	got := instance.Command(t, nil, "dlq", "list", "-c", a.Config, "-o", "json").Want(t, 0)
	if row := instance.Decode[[]map[string]any](t, got.Stdout)[0]; row["ready"] != 1.0 || row["groups"] != nil {
		t.Errorf("list: got %v, want the number of messages and no groups", row)
	}
	got = instance.Command(t, nil, "dlq", "show", p.queue, "--in-place", "--url", url).Want(t, 0)
	instance.Contains(t, got.Stdout, "timeout")
	instance.Contains(t, got.Stderr, "deletes or dead-letters a message")
	wantBodies(t, r, p.dead, dead)
}

// RabbitMQ 4.3 deletes such a dead letter at its first return. The package rabbit43 only simulates that.
func TestDlqKeepsWhatTheBrokerHasDeadLetteredWhenAReplayIsKilled(t *testing.T) {
	r, queue := instance.Begin(t)
	dead := instance.Dead(queue)
	r.RemoveAtEnd(queue)
	r.Declare(dead, amqp091.Table{"x-queue-type": "quorum"})
	r.Declare(queue, amqp091.Table{"x-queue-type": "quorum", "x-delivery-limit": 25, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
	const n = 3
	for i := range n {
		r.Task(queue, "hello", i)
	}
	ch := r.Channel()
	for range n * 26 {
		testenv.Eventually(t, "a message is rejected", func() (bool, any) {
			d, ok, err := ch.Get(queue, false)
			return ok && d.Reject(true) == nil, err
		})
	}
	r.Holds(dead, n)
	replay := instance.Spawn(t, t.TempDir(), nil, nil, "dlq", "replay", queue, "--all", "--rate", "1/h", "--url", r.URL)
	r.Holds(queue, 1)
	r.Holds(dead, n-2) // the command holds the second one
	replay.Kill()
	r.Returned(dead, n-1)
}
