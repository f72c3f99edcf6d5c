package e2e_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The instance is killed whenever one task runs, as a container is at its memory limit.
func TestPoisonThatEndsTheInstance(t *testing.T) {
	for name, c := range map[string]struct {
		kind      string
		losesDisk bool
		says      string
	}{
		"quorum":                             {"", false, "was running in several crashes of the instance"},
		"classic":                            {"priorities: 3, ", false, "was running in several crashes of the instance"},
		"quorum without a lasting directory": {"queue_arguments: {x-delivery-limit: 10}, ", true, "it moves to the end of the queue as a suspect"},
	} {
		t.Run(name, func(t *testing.T) {
			instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
				queue := r.Name("")
				setup := instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, %sworkers: 3, retry: {max_attempts: 1}, tasks: {nap: {builtin: sleep}}}", queue, c.kind)}
				a := instance.Start(t, setup)
				a.Stop()
				for i := range 12 {
					id, seconds := fmt.Sprint("neighbour-", i), 0.4
					if i == 1 {
						id, seconds = "poison", 3600
					}
					r.Publish(queue, amqp091.Publishing{MessageId: id, DeliveryMode: amqp091.Persistent, Body: fmt.Appendf(nil, `{"task":"nap","args":[%v]}`, seconds)})
				}
				log, kills := "", 0
				for ; ; kills++ {
					if c.losesDisk {
						setup.Env = []string{"XDG_CACHE_HOME=" + t.TempDir()}
					}
					a.Again(t, setup)
					runs := false
					testenv.Eventually(t, "the poison message runs or is a dead letter", func() (bool, any) {
						tasks := instance.Command(t, nil, "tasks", "--socket", a.Socket).Stdout
						runs = strings.Contains(tasks, "poison")
						return runs || r.Ready(instance.Dead(queue)) > 0, tasks
					})
					if !runs {
						break
					}
					a.Kill()
					log += a.Stderr.String()
					if kills == 10 {
						t.Fatalf("the poison message still runs after %d kills:\n%s", kills, log)
					}
				}
				// The jobs that were suspects too may still be waiting for their turn in the delay queues.
				testenv.Eventually(t, "no job is delayed", func() (bool, any) {
					got := instance.Command(t, nil, "delayed", "list", "--url", r.URL, "--queue", queue, "-o", "json")
					return got.Code == 0 && !strings.Contains(got.Stdout, `"nap"`), got
				})
				r.Holds(queue, 0)
				a.Empty("p")
				a.Stop()
				dead := r.Take(instance.Dead(queue), 1)[0]
				if dead.MessageId != "poison" || dead.Headers["x-reason"] != "instance_lost" || kills < 4 {
					t.Errorf("after %d kills the dead letter is %q with the headers %v, want poison as instance_lost after at least 4", kills, dead.MessageId, dead.Headers)
				}
				instance.Contains(t, log, c.says)
			})
		})
	}
}

// A job that outlasts the consumer timeout runs at most once on each instance, and is no dead letter.
func TestAJobOutlastsTheConsumerTimeout(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	e := instance.NewEndpoint(t)
	e.Hold()
	env := []string{"MAGNE_BROKER_EMBEDDED_CONSUMER_TIMEOUT=1s"}
	first := instance.Start(t, instance.Setup{Pools: instance.Hook("work", e.URL, ""), Env: env})
	url := "amqp://guest:guest@" + first.Listen + "/"
	all := []*instance.App{first}
	for range 2 {
		all = append(all, instance.Start(t, instance.Setup{URL: url, Pools: instance.Hook("work", e.URL, "")}))
	}
	instance.PublishNumbers(t, first, "hook", 0, 1)
	testenv.Eventually(t, "the broker has taken the job back six times", func() bool {
		n := 0
		for _, a := range all {
			n += strings.Count(a.Stderr.String(), `"msg":"consuming"`)
		}
		return n >= len(all)+6
	})
	e.Release()
	e.HasDone(t, 1)
	r := instance.Dial(t, url)
	for _, a := range all {
		a.Empty("p")
	}
	r.Holds("work", 0)
	r.Holds(instance.Dead("work"), 0)
	if runs := e.BegunRuns(); len(runs) != 1 || slices.Max(slices.Collect(maps.Values(runs))) > len(all) {
		t.Errorf("got the runs %v, want at most one on each of %d instances", runs, len(all))
	}
}
