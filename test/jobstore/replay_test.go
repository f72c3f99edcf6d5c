package jobstore

import (
	"fmt"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestReplayedJobsAreWaiting(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{URL: r.URL, Top: sqliteStore(t, ""), Pools: "work: {store: true, retry: {max_attempts: 1}, tasks: {hello: {builtin: echo}, fail: {builtin: fail}}}"})
		for _, id := range []string{"runs", "cancelled"} {
			a.Look(0, "job", "cancel", id)
			r.Publish("work", amqp091.Publishing{MessageId: id, Body: []byte(`{"task": "hello", "args": [17]}`)}) // publish would refuse it
		}
		a.Look(0, "publish", "--queue", "work", "--id", "fails", "fail")
		a.Settled("work", 3)
		r.Holds(instance.Dead("work"), 3)
		replay := func() string {
			return instance.Command(t, nil, "dlq", "replay", "work", "--reason", "cancelled", "--reason", "max_attempts", "-c", a.Config).Want(t, 0).Stderr
		}
		a.Look(0, "pause", "work")
		want(t, "the warnings of the replay", withoutProgress(replay()), "")
		want(t, "waiting jobs", len(must(jobsOf(a).List(t.Context(), jobstore.Filter{State: jobstore.Waiting}))(t).Jobs), 3)
		a.Look(0, "job", "cancel", "cancelled")
		a.Look(0, "resume", "work")
		instance.Contains(t, a.Look(0, "job", "wait", "runs"), "[17]")
		a.Settled("work", 6)
		for id, state := range map[string]jobstore.State{"cancelled": jobstore.Cancelled, "fails": jobstore.Failed} {
			want(t, fmt.Sprint("the state of ", id), must(jobsOf(a).Get(t.Context(), id))(t).State, state)
		}

		a.Stop()
		r.Holds(instance.Dead("work"), 2)
		instance.Contains(t, replay(), "their records show the old failure")
		r.Holds("work", 2)
	})
}
