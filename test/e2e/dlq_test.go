package e2e_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// deadLetter is what dlq show prints with -o json.
type deadLetter struct {
	ID, Group, Task, Reason, Error string
	Attempts, Replays              int
	Queue, Worker                  string
	FirstReason                    string `json:"first_reason"`
	Deaths                         []struct {
		Queue, Reason string
		Count         int
	} `json:"x_death"`
	Bytes   int `json:"body_bytes"`
	Message struct {
		Headers map[string]any
		Body    *string
	}
}

// deadGroup is what dlq groups prints with -o json.
type deadGroup struct {
	Group, Reason, Task, Error, Example string
	Count                               int
	First                               *time.Time `json:"first_seen"`
	Last                                *time.Time `json:"last_seen"`
}

// dlqOf runs a dlq command against the broker of r.
func dlqOf(t testing.TB, r *instance.Queues, args ...string) instance.Result {
	t.Helper()
	return instance.Command(t, nil, slices.Concat([]string{"dlq", args[0], "--url", r.URL}, args[1:])...)
}

// declareWithDeadLetters declares a queue with its queue of dead letters, as run does.
func declareWithDeadLetters(r *instance.Queues) (queue string) {
	r.T.Helper()
	queue = r.Name("")
	r.Declare(queue, nil)
	r.Declare(instance.Dead(queue), amqp091.Table{"x-queue-type": "quorum"})
	return queue
}

// putDeadLetter publishes a dead letter as a worker does.
func putDeadLetter(r *instance.Queues, queue, id, reason, message string, more amqp091.Table) {
	r.T.Helper()
	headers := amqp091.Table{
		"x-attempt": int64(3), "x-reason": reason, "x-error": message, "x-queue": queue, "x-node": "host", "x-first-seen": "2026-11-01T10:00:00Z",
	}
	maps.Copy(headers, more)
	r.Publish(instance.Dead(queue), amqp091.Publishing{
		MessageId: id, Type: "resize", ContentType: "application/json", DeliveryMode: amqp091.Persistent, Headers: headers,
		Body: fmt.Appendf(nil, `{"task":"resize","id":%q,"args":[1]}`, id),
	})
}

// TestDlqList lists the dead letters of an instance, using its configuration.
func TestDlqList(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		name := r.Name("")
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}\nq: {queue: %s.q, tasks: {hello: {builtin: echo}}}", name, name)})
		r.RemoveAtEnd(name + ".q")
		for _, task := range []string{"nope", "nope", "other"} {
			instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "--queue", name, task).Want(t, 0)
		}
		a.Settled("p", 3)
		got := instance.CommandIn(t, t.TempDir(), nil, nil, "dlq", "groups", "p", "--socket", a.Socket, "-o", "json").Want(t, 0)
		if groups := instance.Decode[[]deadGroup](t, got.Stdout); len(groups) != 2 {
			t.Errorf("where only the instance knows the broker: got %+v", groups)
		}
		a.Stop()
		list := func(args ...string) []map[string]any {
			got := instance.CommandIn(t, a.Dir, nil, nil, slices.Concat([]string{"dlq", "list", "-c", a.Config, "-o", "json"}, args)...).Want(t, 0)
			return slices.DeleteFunc(instance.Decode[[]map[string]any](t, got.Stdout), func(row map[string]any) bool {
				return row["pool"] == "" // of other tests
			})
		}
		rows := list()
		if len(rows) != 2 || rows[0]["pool"] != "p" || rows[0]["queue"] != name || rows[0]["name"] != instance.Dead(name) ||
			rows[0]["ready"] != 3.0 || rows[0]["groups"] != 2.0 || rows[0]["oldest"] == nil || rows[1]["ready"] != 0.0 || rows[1]["oldest"] != nil {
			t.Errorf("got %v, want 2 rows: pool p with the queue %s, 3 ready, 2 groups and an oldest letter, then an empty one", rows, name)
		}
		if rows := list("--limit", "2"); rows[0]["ready"] != 3.0 || rows[0]["groups"] != nil || rows[0]["oldest"] != nil {
			t.Errorf("more than --limit: got %v", rows)
		}
		if text := instance.CommandIn(t, a.Dir, nil, nil, "dlq", "list", "-c", a.Config).Want(t, 0).Stdout; !strings.Contains(text, instance.Dead(name)) {
			t.Errorf("text: %s", text)
		}
		// A pool, its queue and the queue of dead letters mean the same.
		for _, arg := range []string{"p", name, instance.Dead(name)} {
			got := instance.CommandIn(t, a.Dir, nil, nil, "dlq", "groups", arg, "-c", a.Config, "-o", "json").Want(t, 0)
			groups := instance.Decode[[]deadGroup](t, got.Stdout)
			if len(groups) != 2 || groups[0].Count != 2 || groups[0].Task != "nope" || groups[0].Reason != "unknown_task" || groups[0].First == nil {
				t.Errorf("groups %s: got %+v", arg, groups)
			}
			if rows := list(arg); len(rows) != 1 || rows[0]["pool"] != "p" || rows[0]["ready"] != 3.0 {
				t.Errorf("list %s: got %v, want only the pool p", arg, rows)
			}
		}
		if got := instance.CommandIn(t, a.Dir, nil, nil, "dlq", "groups", "no-such", "-c", a.Config).Want(t, 2); !strings.Contains(got.Stderr, "p, q") {
			t.Errorf("no such pool: %s", got.Stderr)
		}
		r.Remove(name + ".q")
		if rows := list(); len(rows) != 1 {
			t.Errorf("a queue that is not declared: got %v", rows)
		}
		instance.CommandIn(t, a.Dir, nil, nil, "dlq", "list", "no-such", "-c", a.Config).Want(t, 2)
		dlqOf(t, r, "list").Want(t, 2)
		instance.Contains(t, dlqOf(t, r, "list", name).Want(t, 0).Stdout, instance.Dead(name))
		dlqOf(t, r, "list", "no-such").Want(t, 1)
		dlqOf(t, r, "groups", "no-such").Want(t, 1)
		dlqOf(t, r, "groups", name, "--limit", "0").Want(t, 2)
	})
}

// TestDlqShow: every header, of a worker and of RabbitMQ, and odd ones; and the
// queue is as before.
func TestDlqShow(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := declareWithDeadLetters(r)
		for i := range 40 { // more than a quorum queue takes back at once
			putDeadLetter(r, queue, fmt.Sprint("id-", i), "max_attempts", fmt.Sprintf("dial tcp 10.0.0.%d:5432: connection refused", i), amqp091.Table{
				"x-first-seen": time.Date(2026, 11, 1, 0, i, 0, 0, time.UTC).Format(time.RFC3339),
			})
		}
		putDeadLetter(r, queue, "odd", "worker_lost", "killed", amqp091.Table{
			"x-magne-lost": int64(3), "x-autopsy": "signal: killed\nlast \x1b[31mwords", "x-replays": int32(1), "x-first-reason": "timeout",
			"deep": amqp091.Table{"a": []any{amqp091.Table{"b": int8(1)}}}, "bytes": []byte{0xff}, "x-error": int32(7),
		})
		r.Publish(instance.Dead(queue), amqp091.Publishing{Body: []byte("\xff\x00"), Headers: amqp091.Table{
			"x-death": []any{amqp091.Table{
				"queue": queue, "reason": "delivery_limit", "count": int64(2), "exchange": "", "routing-keys": []any{queue}, "time": time.Unix(1_795_000_000, 0),
			}, "no table"},
		}})

		for range 2 { // the order stays
			all := instance.Decode[[]deadLetter](t, dlqOf(t, r, "show", queue, "-n", "100", "-o", "json").Want(t, 0).Stdout)
			if len(all) != 42 {
				t.Fatalf("letters: got %d, want 42", len(all))
			}
			for i, l := range all[:40] {
				if l.ID != fmt.Sprint("id-", i) || l.Reason != "max_attempts" || l.Attempts != 3 || l.Worker != "host" || l.Queue != queue || l.Task != "resize" || l.Group != all[0].Group {
					t.Fatalf("letter %d: got %+v", i, l)
				}
			}
			if odd := all[40]; odd.ID != "odd" || odd.Error != "" || odd.Replays != 1 || odd.FirstReason != "timeout" || odd.Message.Headers["deep"] == nil {
				t.Errorf("odd headers: got %+v", odd)
			}
			last := all[41]
			if last.Reason != "delivery_limit" || last.Queue != queue || len(last.Deaths) != 1 || last.Deaths[0].Count != 2 || !strings.HasPrefix(last.ID, "sha:") || last.Message.Body != nil {
				t.Errorf("of RabbitMQ: got %+v", last)
			}
		}
		groups := instance.Decode[[]deadGroup](t, dlqOf(t, r, "groups", queue, "-o", "json").Want(t, 0).Stdout)
		if len(groups) != 3 || groups[0].Count != 40 || groups[0].Error != "dial tcp <n>.<n>.<n>.<n>:<n>: connection refused" || groups[0].Example != "id-0" ||
			groups[0].Last.Sub(*groups[0].First) != 39*time.Minute {
			t.Errorf("groups: got %+v", groups)
		}
		text := dlqOf(t, r, "show", queue, "odd").Want(t, 0).Stdout
		for _, want := range []string{"odd: reason worker_lost", "crashed while running it: 3", "signal: killed", `\x1b[31mwords`, "first reason was timeout", `{"task":"resize"`} {
			if !strings.Contains(text, want) {
				t.Errorf("text has no %q:\n%s", want, text)
			}
		}
		if strings.Contains(text, "\x1b") {
			t.Errorf("a terminal would take that for commands: %q", text)
		}
		short := instance.Decode[[]deadLetter](t, dlqOf(t, r, "show", queue, "--group", groups[0].Group, "-n", "1", "--body", "5", "-o", "json").Want(t, 0).Stdout)
		if len(short) != 1 || *short[0].Message.Body != `{"tas` || short[0].Bytes < 20 {
			t.Errorf("bounded: got %+v", short)
		}
		if got := dlqOf(t, r, "show", queue, "--before", "2026-11-01T00:05:00Z", "-o", "json").Want(t, 0); len(instance.Decode[[]json.RawMessage](t, got.Stdout)) != 5 {
			t.Errorf("--before: got %s", got.Stdout)
		}
		if got := dlqOf(t, r, "show", queue, "--limit", "3").Want(t, 0); !strings.Contains(got.Stderr, "3 of 42") {
			t.Errorf("--limit: stderr %s", got.Stderr)
		}
		dlqOf(t, r, "show", queue, "no-such-id").Want(t, 1)
		dlqOf(t, r, "show", queue, "--before", "noon").Want(t, 2)
		dlqOf(t, r, "show", queue, "-n", "0").Want(t, 2)
		r.Holds(instance.Dead(queue), 42)
	})
}
