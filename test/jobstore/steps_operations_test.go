package jobstore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/task"
)

// TestOperationsOnJobsWithSteps uses the commands and the broker for what package actors tests without them.
func TestOperationsOnJobsWithSteps(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		charges := filepath.Join(t.TempDir(), "charges")
		a := instance.Start(t, instance.Setup{URL: r.URL, Top: sqliteStore(t, ""), Pools: stepsPool(t, "work", "python", 3, charges, "store: true")})
		for _, id := range []string{"cancelled", "cancelled everywhere", "moved"} {
			r.Publish("work", amqp091.Publishing{MessageId: id, Body: []byte(`{"task": "order", "args": [17]}`)})
			awaitStatus(t, a, id, waitsForApproval)
		}
		a.Look(0, "cancel", "cancelled")
		instance.Command(t, nil, "cancel", "cancelled everywhere", "--all", "-c", a.Config).Want(t, 0)
		a.Look(4, "job", "wait", "cancelled")
		a.Look(4, "job", "wait", "cancelled everywhere")

		a.Look(0, "publish", "--queue", "work", "--id", "slow", "slow")
		instance.Contains(t, must(jobsOf(a).Wait(storetest.Context(t), "slow"))(t).Error.Kind, "timeout")
		want(t, "steps", len(must(jobsOf(a).Get(t.Context(), "slow"))(t).Steps) <= 1, true)

		p := must(publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: r.URL}}))(t)
		defer p.Close(t.Context())
		_, err := magne.Signal(storetest.Context(t), p, "moved", "approved", strings.Repeat("a", 9<<20))
		storetest.WantError(t, err, jobstore.KindInvalid)
		_, err = p.Call(storetest.Context(t), jobstore.Queue, &task.Message{Name: jobstore.TaskStatus, Args: []byte(`["moved"]`)})
		want(t, "the error of the next request", err, nil)

		a.Rewrite("work: {", "renamed: {")
		a.Changes("reload")
		a.Look(0, "job", "signal", "moved", "approved", `"ada"`)
		r.Holds("work", 1)
		if !testing.Short() && strings.HasSuffix(t.Name(), "RabbitMQ") {
			a.Says("The queue work has no consumer")
		}
		instance.Command(t, nil, "dlq", "replay", "work", "--as-is", "--all", "--to", "renamed", "-c", a.Config).Want(t, 0)
		instance.Contains(t, a.Look(0, "job", "wait", "moved"), "17 ada 10 20")
		want(t, "charges", strings.Count(string(must(os.ReadFile(charges))(t)), "moved"), 1)
	})
}
