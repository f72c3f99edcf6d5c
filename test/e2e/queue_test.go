package e2e_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// row is what queue list and show print with -o json.
type row struct {
	Name             string
	Ready, Consumers int
	Unacked          *int
	Type             string
	Arguments        map[string]any
}

// queue runs a queue command against the broker of r.
func queue(t testing.TB, r *instance.Queues, args ...string) instance.Result {
	t.Helper()
	return instance.Command(t, nil, slices.Concat([]string{"queue", args[0], "--url", r.URL}, args[1:])...)
}

func TestQueueList(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		name := r.Name("")
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", name)})
		instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "hello").Want(t, 0)
		a.Settled("p", 1)

		var got instance.Result
		var rows []row
		// On RabbitMQ 4, the renewal of a queue counts as a consumer for a moment.
		testenv.Eventually(t, "two queues, of which only the first has a consumer", func() (bool, any) {
			got = instance.CommandIn(t, a.Dir, nil, nil, "queue", "list", "-c", a.Config, "-o", "json").Want(t, 0)
			rows = instance.Decode[[]row](t, got.Stdout)
			return len(rows) == 2 && rows[0].Consumers == 1 && rows[1].Consumers == 0, rows
		})
		for _, field := range []string{`"name"`, `"ready"`, `"unacked": null`, `"consumers"`} {
			if strings.Count(got.Stdout, field) != 2 {
				t.Errorf("-o json has not twice %s: %s", field, got.Stdout)
			}
		}
		if rows[0].Name != name || rows[1].Name != instance.Dead(name) {
			t.Errorf("queues of the pools: got %+v", rows)
		}
		a.Stop()

		// Named ones; one that is missing does not hide the others.
		got = queue(t, r, "list", name, "no-such", "-o", "json").Want(t, 1)
		if rows := instance.Decode[[]row](t, got.Stdout); len(rows) != 1 || rows[0].Name != name || !strings.Contains(got.Stderr, "no-such") {
			t.Errorf("got %+v\n%s\nwant only the queue %s, and an error that names no-such", rows, got.Stderr, name)
		}
		// Queues of pools that are not declared yet are no error.
		r.Remove(name)
		got = instance.CommandIn(t, a.Dir, nil, nil, "queue", "list", "-c", a.Config, "-o", "json").Want(t, 0)
		if got.Stdout != "[]\n" || !strings.Contains(got.Stderr, "not declared yet") {
			t.Errorf("got %s\n%s\nwant [] and \"not declared yet\"", got.Stdout, got.Stderr)
		}
		queue(t, r, "list").Want(t, 2)
		if got := queue(t, r, "list", "--all").Want(t, 2); !strings.Contains(got.Stderr, "--management") {
			t.Errorf("--all without anybody to ask: %s", got.Stderr)
		}
	})
}

// The management API and the control socket give the number of unacked messages, which AMQP does not.
func TestQueueUnacked(t *testing.T) {
	t.Parallel()
	e := instance.NewEndpoint(t)
	e.Hold()
	a := instance.Start(t, instance.Setup{Pools: instance.Hook("work", e.URL, "slots: 2")})
	instance.PublishNumbers(t, a, "hook", 0, 5)
	e.HasBegun(t, 2)
	for _, args := range [][]string{{"list", "work"}, {"list", "--all"}, {"list", "--all", "--socket", a.Socket}} {
		got := instance.CommandIn(t, a.Dir, nil, nil, slices.Concat([]string{"queue"}, args, []string{"-c", a.Config, "-o", "json"})...).Want(t, 0)
		rows := instance.Decode[[]row](t, got.Stdout)
		work := rows[slices.IndexFunc(rows, func(r row) bool { return r.Name == "work" })]
		if work.Ready != 3 || work.Unacked == nil || *work.Unacked != 2 || work.Consumers != 1 {
			t.Errorf("%v: got %s", args, got.Stdout)
		}
	}
	got := instance.Decode[row](t, instance.CommandIn(t, a.Dir, nil, nil, "queue", "show", "work", "-c", a.Config, "-o", "json").Want(t, 0).Stdout)
	if got.Type != "quorum" || got.Arguments["x-queue-type"] != "quorum" || got.Unacked == nil || *got.Unacked != 2 {
		t.Errorf("show: got %+v", got)
	}
	e.Release()
	a.Settled("p", 5)
	a.Stop()

	r := instance.Dial(t, testenv.SharedNode(t).URL)
	name := r.Name("")
	r.Declare(name, nil)
	young := r.Name(".young")
	r.Declare(young, nil)
	r.Task(young, "hello", 1)
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
		if user, _, _ := hr.BasicAuth(); user != "guest" || hr.URL.EscapedPath() != "/api/queues/%2F" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(w, `[{"name":%q,"messages_ready":99,"messages_unacknowledged":7,"consumers":9,"type":"classic"},{"name":%q},{"name":"gone"}]`, name, young)
	}))
	t.Cleanup(api.Close)
	rows := instance.Decode[[]row](t, queue(t, r, "list", name, "--management", api.URL, "-o", "json").Want(t, 0).Stdout)
	if len(rows) != 1 || rows[0].Ready != 0 || rows[0].Consumers != 0 || rows[0].Unacked == nil || *rows[0].Unacked != 7 {
		t.Errorf("with the management API: got %+v, want unacked from it and the rest by AMQP", rows)
	}
	rows = instance.Decode[[]row](t, queue(t, r, "list", "--all", "--management", api.URL, "-o", "json").Want(t, 0).Stdout)
	if len(rows) != 3 || rows[0].Ready != 99 || rows[1].Ready != 1 || rows[1].Unacked != nil {
		t.Errorf("--all: got %+v, want the counts of the API and by AMQP what it does not know yet", rows)
	}
	queue(t, r, "list", "--all", "--management", "http://u:p@127.0.0.1:1/").Want(t, 3)
	queue(t, r, "list", "--all", "--management", strings.Replace(api.URL, "://", "://other:hunter2@", 1)).Want(t, 3)
	queue(t, r, "list", "--all", "--management", "nonsense").Want(t, 2)
}

func TestQueuePeek(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		name := r.Name("")
		r.Declare(name, nil)
		if got := queue(t, r, "peek", name).Want(t, 0); !strings.Contains(got.Stdout, "no message") {
			t.Errorf("empty: got %s", got.Stdout)
		}
		for i := range 30 {
			r.Publish(name, amqp091.Publishing{
				ContentType: "text/plain", MessageId: fmt.Sprint("id-", i), Headers: amqp091.Table{"n": int32(i)}, Body: fmt.Appendf(nil, "body %d", i),
			})
		}
		r.Publish(name, amqp091.Publishing{Body: []byte("\xff\x00")})
		type message struct {
			MessageID   string `json:"message_id"`
			Redelivered bool
			Headers     map[string]any
			Body        *string
			Bytes       []byte `json:"body_base64"`
		}
		for round := range 3 {
			got := instance.Decode[[]message](t, queue(t, r, "peek", name, "-n", "20", "-o", "json").Want(t, 0).Stdout)
			if len(got) != 20 {
				t.Fatalf("messages: got %d, want 20", len(got))
			}
			for i, m := range got {
				if m.MessageID != fmt.Sprint("id-", i) || *m.Body != fmt.Sprint("body ", i) || m.Headers["n"] != float64(i) || m.Redelivered != (round > 0) {
					t.Fatalf("round %d, message %d: got %+v", round, i, m)
				}
			}
		}
		all := instance.Decode[[]message](t, queue(t, r, "peek", name, "-n", "100", "-o", "json").Want(t, 0).Stdout)
		if last := all[len(all)-1]; len(all) != 31 || last.Body != nil || string(last.Bytes) != "\xff\x00" {
			t.Errorf("got %d messages, the last %+v", len(all), last)
		}
		if got := queue(t, r, "peek", name, "-n", "31").Want(t, 0).Stdout; !strings.Contains(got, "body 29") || !strings.Contains(got, "2 bytes of binary data") {
			t.Errorf("text: got %s", got)
		}
		r.Holds(name, 31)
		queue(t, r, "peek", name, "-n", "0").Want(t, 2)
		queue(t, r, "peek", "no-such").Want(t, 1)
	})
}

func TestQueuePurgeAndDelete(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		type changed struct {
			Name     string
			Messages int
		}
		one, two := r.Name(".1"), r.Name(".2")
		for _, name := range []string{one, two} {
			r.Declare(name, nil)
			for range 3 {
				r.Task(name, "hello", 1)
			}
		}
		queue(t, r, "purge", one).Want(t, 2)  // it needs a confirmation, and there is no terminal
		queue(t, r, "delete", one).Want(t, 2) // the same
		r.Holds(one, 3)
		got := queue(t, r, "purge", "--yes", one, "no-such", two, "-o", "json").Want(t, 1)
		if done := instance.Decode[[]changed](t, got.Stdout); !slices.Equal(done, []changed{{one, 3}}) {
			t.Errorf("purge: got %+v, want what was done before the mistake", done)
		}
		if got := queue(t, r, "delete", "--yes", "--if-empty", two).Want(t, 1); !strings.Contains(got.Stderr, "not empty") {
			t.Errorf("delete --if-empty: %s", got.Stderr)
		}
		ch := r.Channel()
		if _, err := ch.Consume(one, "", false, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		if got := queue(t, r, "delete", "--yes", "--if-unused", one).Want(t, 1); !strings.Contains(got.Stderr, "in use") {
			t.Errorf("delete --if-unused: %s", got.Stderr)
		}
		got = queue(t, r, "delete", "-y", one, two, "-o", "json").Want(t, 0)
		if done := instance.Decode[[]changed](t, got.Stdout); !slices.Equal(done, []changed{{one, 0}, {two, 3}}) {
			t.Errorf("delete: got %+v", done)
		}
		queue(t, r, "delete", "-y", one).Want(t, 1)
	})
}

// For another connection's exclusive queue, each command exits with 1 and says that the queue is locked.
func TestQueueLocked(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		name := testenv.Name(t)
		if _, err := r.Ch.QueueDeclare(name, false, false, true, false, nil); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"list", name}, {"show", name}, {"peek", name}, {"purge", "-y", name}, {"delete", "-y", name}, {"declare", name}} {
			got := queue(t, r, args...).Want(t, 1)
			if !strings.Contains(got.Stderr, "locked") || !strings.Contains(got.Stderr, "another connection") {
				t.Errorf("%s: stderr: %s", args[0], got.Stderr)
			}
		}
	})
}

func TestQueueDeclare(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		name := r.Name("")
		args := []string{
			name, "--type", "classic", "--durable=false", "--auto-delete", "--arg", "x-max-length=10", "--arg", "x-overflow=reject-publish",
			"--arg", `x-dead-letter-exchange=""`,
		}
		queue(t, r, slices.Concat([]string{"declare"}, args)...).Want(t, 0)
		got := queue(t, r, slices.Concat([]string{"declare", "-o", "json"}, args)...).Want(t, 0) // the same again
		if q := instance.Decode[row](t, got.Stdout); q.Name != name || q.Ready != 0 {
			t.Errorf("got %+v, want the queue %s with 0 ready", q, name)
		}
		ch := r.Channel()
		if _, err := ch.QueueDeclare(name, false, true, false, false, amqp091.Table{
			"x-queue-type": "classic", "x-max-length": int32(10), "x-overflow": "reject-publish", "x-dead-letter-exchange": "",
		}); err != nil {
			t.Errorf("it is not as asked for: %v", err)
		}
		if got := queue(t, r, "declare", name).Want(t, 1); !strings.Contains(got.Stderr, "PRECONDITION_FAILED") {
			t.Errorf("otherwise: %s", got.Stderr)
		}
		if got := queue(t, r, "declare", name+".x", "--arg", "x-max-length=-1").Want(t, 1); !strings.Contains(got.Stderr, "x-max-length") {
			t.Errorf("an argument that is none: %s", got.Stderr)
		}
		queue(t, r, "declare", name, "--arg", "x-max-length").Want(t, 2)
		queue(t, r, "declare", name, "--arg", "a=1", "--arg", "a=2").Want(t, 2)
		queue(t, r, "declare", "amq.mine").Want(t, 1)
	})
}

// TestQueueUnreachable: 3 with a hint, also when the broker is not reached in time.
func TestQueueUnreachable(t *testing.T) {
	t.Parallel()
	instance.Command(t, nil, "queue", "list", "--url", "amqp://127.0.0.1:1/", "q").Want(t, 3)
	instance.Command(t, nil, "queue", "list", "--url", "http://h/", "q").Want(t, 2)
	a := instance.Setup{Pools: "p: {tasks: {hello: {builtin: echo}}}"}.Write(t)
	if got := instance.Command(t, nil, "queue", "list", "-c", a.Config).Want(t, 3); !strings.Contains(got.Stderr, "magne-actors run") {
		t.Errorf("the embedded broker does not run: %s", got.Stderr)
	}
	url := testenv.SharedNode(t).URL
	instance.Command(t, nil, "queue", "list", "--url", url, "--timeout", "1ns", "q").Want(t, 3)
	instance.Command(t, nil, "queue", "list", "--url", instance.WrongPassword(t, url, "wrong"), "q").Want(t, 3)
}
