package e2e_test

import (
	"fmt"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// A policy with expires deletes none of the queues without a consumer while an instance runs: the
// delay queues, a dead-letter queue, and the queue of a paused pool. Their messages are not delivered
// for that, so no delivery limit is used up.
func TestQueuesOutlastAnExpiresPolicy(t *testing.T) {
	t.Parallel()
	testenv.Require4(t)
	node := testenv.SharedNode(t)
	where, address := vhost(t, node)
	e, r := instance.NewEndpoint(t), instance.Dial(t, address)
	a := instance.Start(t, instance.Setup{URL: address, Pools: instance.Hook("work", e.URL, "") + "paused: {tasks: {hello: {builtin: echo}}}"})
	a.Look(0, "pause", "paused")
	r.Task("paused", "hello", 1)
	r.Task("work", "no-such-task", 2)
	r.Holds(instance.Dead("work"), 1)
	// Another process declares the delay queues, after the instance has started.
	instance.Command(t, nil, "publish", "-c", a.Config, "--queue", "work", "--in", "1h", "hook", "3").Want(t, 0)
	r.Declare("witness", map[string]any{"x-queue-type": "quorum"})
	eval(t, node, fmt.Sprintf(`ok = rabbit_policy:set(<<%q>>, <<"expires">>, <<".*">>, [{<<"expires">>, 25000}], 0, <<"queues">>, <<"test">>).`, where))

	testenv.Eventually(t, "the policy deletes a queue that nobody keeps", func() bool {
		_, err := r.Channel().QueueDeclarePassive("witness", true, false, false, false, nil)
		return err != nil
	})
	// The broker checks each queue every 5 s, so the others would be gone when this job has run.
	instance.Command(t, nil, "publish", "-c", a.Config, "--queue", "work", "--in", "6s", "hook", "4").Want(t, 0)
	e.HasDone(t, 1)
	instance.Contains(t, instance.Command(t, nil, "delayed", "list", "-c", a.Config).Want(t, 0).Stdout, "hook")
	for _, queue := range []string{"paused", instance.Dead("work")} {
		if got := r.Take(queue, 1)[0]; got.Redelivered {
			t.Errorf("the message in %s has been delivered: %v", queue, got.Headers)
		}
	}
	a.Stop()
}
