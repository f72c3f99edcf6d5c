package jobstore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestBulkReplaysLeaveCancelledJobsOut(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{URL: r.URL, Top: sqliteStore(t, ""), Pools: "work: {store: true, tasks: {bill: {builtin: echo}}}"})
		dlqCommand := func(code int, args ...string) string {
			t.Helper()
			return instance.Command(t, nil, append([]string{"dlq", "-c", a.Config}, args...)...).Want(t, code).Stdout
		}
		replayed := func(code int, args ...string) string {
			t.Helper()
			out := instance.Decode[messages.ReplayResult](t, dlqCommand(code, append([]string{"replay", "work", "-o", "json"}, args...)...))
			return fmt.Sprintf("%d replayed, %d skipped", out.Replayed, out.Skipped)
		}
		send := func(id string, headers amqp091.Table) {
			must(jobsOf(a).Cancel(t.Context(), id))(t)
			r.Publish("work", amqp091.Publishing{MessageId: id, Headers: headers, Body: []byte(`{"task": "bill"}`)})
		}
		for i := range 4 {
			send(fmt.Sprint("bill-", i), nil)
		}
		a.Settled("work", 4)
		r.Holds(instance.Dead("work"), 4)
		for _, w := range instance.Decode[control.Status](t, a.Look(0, "status", "-o", "json")).Warnings {
			if w.Kind != "store_slow" { // a busy machine can cause that one
				t.Errorf("got the warning %+v, want none", w)
			}
		}
		if status := a.Look(0, "status"); strings.Contains(status, "Failing") {
			t.Errorf("got %s, want a pool that is not failing", status)
		}
		group := instance.Decode[[]dlq.Group](t, dlqCommand(0, "groups", "work", "-o", "json"))[0].ID
		want(t, "--all", replayed(0, "--all"), "0 replayed, 4 skipped")
		want(t, "--task", replayed(1, "--task", "bill"), "0 replayed, 4 skipped")
		want(t, "--group", replayed(1, "--group", group), "0 replayed, 4 skipped")
		r.Holds(instance.Dead("work"), 4)
		want(t, "--id", replayed(0, "--id", "bill-0"), "1 replayed, 0 skipped")
		r.Holds(instance.Dead("work"), 3)
		want(t, "--reason", replayed(0, "--reason", "cancelled"), "3 replayed, 0 skipped")
		awaitRecords(t, a, jobstore.Filter{State: jobstore.Done}, 4)

		// A cancelled job whose retry has expired is a dead letter with the reason expired.
		send("expired", amqp091.Table{"x-attempt": 2, "x-error": "no", "x-magne-expires": "2001-01-01T00:00:00Z"})
		a.Settled("work", 9)
		r.Holds(instance.Dead("work"), 1)
		awaitStatus(t, a, "expired", func(r jobstore.Record) bool { return r.Task != "" })
		want(t, "--all with an expired job", replayed(0, "--all"), "0 replayed, 1 skipped")
		want(t, "its state", must(jobsOf(a).Get(t.Context(), "expired"))(t).State, jobstore.Cancelled)
		r.Holds(instance.Dead("work"), 1)
		want(t, "--id of the expired job", replayed(0, "--id", "expired"), "1 replayed, 0 skipped")
		a.Look(0, "job", "wait", "expired")
	})
}
