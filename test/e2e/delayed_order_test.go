package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/selection"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Only the message at the head of a delay queue can expire. So the jobs keep their due times exactly if
// the queue keeps its order, which a test can check on a busy machine too.

// delayedJobs are the jobs in one delay queue, whose delay outlasts the test.
type delayedJobs struct {
	*instance.Queues
	t   *testing.T
	ids []string // oldest first
}

const orderLevel, orderDigit = 2, 15

func (j *delayedJobs) queue() string { return delayqueue.DelayQueue(orderLevel, orderDigit) }

func (j *delayedJobs) check(err error) {
	j.t.Helper()
	if err != nil {
		j.t.Fatal(err)
	}
}

// add sends n jobs. Their due times say that they were sent age ago.
func (j *delayedJobs) add(n int, age time.Duration, priority uint8) {
	j.t.Helper()
	wait := delayqueue.Wait(orderLevel, orderDigit)
	exchange, key := delayqueue.Route(wait, "work")
	headers := amqp091.Table{delayqueue.HeaderETA: time.Now().Add(wait - age).UTC().Format(delayqueue.ETAFormat)}
	for range n {
		id := fmt.Sprint("job-", len(j.ids))
		j.ids = append(j.ids, id)
		p := amqp091.Publishing{MessageId: id, Priority: priority, Headers: headers, Body: []byte(`{"task": "remind"}`)}
		j.check(j.Ch.PublishWithContext(j.t.Context(), exchange, key, true, false, p))
	}
	j.Holds(j.queue(), len(j.ids))
}

// remove returns the id of a job near the head, and no longer expects that job in the queue.
func (j *delayedJobs) remove() string {
	id := j.ids[2]
	j.ids = slices.Delete(j.ids, 2, 3)
	return id
}

func (j *delayedJobs) run(args ...string) {
	j.t.Helper()
	instance.Command(j.t, nil, append(args, "--url", j.URL)...).Want(j.t, 0)
}

// wantInOrder empties the queue.
func (j *delayedJobs) wantInOrder() {
	j.t.Helper()
	var got []string
	for _, d := range j.Take(j.queue(), len(j.ids)) {
		got = append(got, d.MessageId)
	}
	if diff := cmp.Diff(j.ids, got); diff != "" {
		j.t.Errorf("the order in which the jobs expire (-want +got):\n%s", diff)
	}
}

func (j *delayedJobs) cancelInTheWebUI() {
	service := messages.Service{Dialer: amqp.Dialer{URL: j.URL}}
	var keys []selection.Key
	_, err := service.FindDelayed(j.t.Context(), j.remove(), func(_ *broker.Delivery, job messages.DelayedJob) { keys = append(keys, job.Key) })
	j.check(err)
	shown, err := selection.Parse(selection.Encode(keys...))
	j.check(err)
	_, err = service.Cancel(j.t.Context(), messages.Selection{Shown: shown})
	j.check(err)
}

// declareDelayQueues declares the delay queues up to orderLevel, and binds the queue "work" to them.
func declareDelayQueues(t *testing.T, url string) {
	t.Helper()
	session, err := amqp.Dialer{URL: url}.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close(t.Context())
	topology := delayqueue.TopologyFor(delayqueue.Wait(orderLevel, orderDigit))
	topology.Bindings = append(topology.Bindings, delayqueue.Exit("work").Bindings...)
	if err := session.Apply(t.Context(), topology); err != nil {
		t.Fatal(err)
	}
}

func TestCommandsKeepTheDueTimesOfOtherJobs(t *testing.T) {
	commands := map[string]func(*delayedJobs){
		"short list": func(j *delayedJobs) { j.run("delayed", "list", "--limit", "8") },
		"show":       func(j *delayedJobs) { j.run("delayed", "show", j.ids[4]) },
		"cancel":     func(j *delayedJobs) { j.run("delayed", "cancel", j.remove()) },
		"reschedule": func(j *delayedJobs) { j.run("delayed", "reschedule", j.remove(), "--in", "0s") },
		"peek":       func(j *delayedJobs) { j.run("queue", "peek", j.queue(), "-n", "2") },
		"purge":      func(j *delayedJobs) { j.run("queue", "purge", "work", "--yes") },
		"web UI":     (*delayedJobs).cancelInTheWebUI,
	}
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		r.Declare("work", nil)
		declareDelayQueues(t, r.URL)
		run := func(name string, test func(*delayedJobs)) {
			t.Run(name, func(t *testing.T) {
				j := &delayedJobs{Queues: instance.Dial(t, r.URL), t: t}
				j.add(40, time.Minute, 0)
				test(j)
				j.wantInOrder()
			})
		}
		for name, command := range commands {
			run("list, then "+name, func(j *delayedJobs) {
				j.run("delayed", "list")
				j.add(5, 0, 0)
				command(j)
			})
			run(name+", then show", func(j *delayedJobs) {
				command(j)
				j.run("delayed", "show", j.ids[0])
			})
		}
		run("priorities", func(j *delayedJobs) {
			j.add(3, 40*time.Second, 1)
			j.add(3, 0, 9)
			j.run("delayed", "show", j.ids[4])
		})
		run("list repairs the order", listRepairsTheOrder)
		if strings.HasSuffix(t.Name(), "/RabbitMQ") {
			run("two readers", secondReaderLeavesTheQueueAlone)
		}
	})
}

func listRepairsTheOrder(j *delayedJobs) {
	j.add(5, 0, 0)
	j.run("delayed", "list")
	for range 40 { // another client moves the old jobs behind the new ones
		d, _, err := j.Ch.Get(j.queue(), false)
		j.check(err)
		j.check(d.Nack(false, true))
	}
	j.Returned(j.queue(), len(j.ids))
	j.run("delayed", "list")
}

func secondReaderLeavesTheQueueAlone(j *delayedJobs) {
	admin, err := amqp.Dialer{URL: j.URL}.Admin(j.t.Context())
	j.check(err)
	defer admin.Close(j.t.Context())
	first, err := admin.Take(j.t.Context(), j.queue())
	j.check(err)
	_, err = first.Next()
	j.check(err)
	second := instance.Command(j.t, nil, "delayed", "list", "--url", j.URL).Want(j.t, 1)
	instance.Contains(j.t, second.Stderr, "another client is reading")
	j.check(first.Close())
	testenv.Eventually(j.t, "the first reader has released the queue", func() (bool, any) {
		got := instance.Command(j.t, nil, "delayed", "list", "--url", j.URL)
		return got.Code == 0, got
	})
}
