package pidbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// ping is as `celery inspect ping` publishes it.
const ping = `{"method": "ping", "arguments": {}, "destination": null, "pattern": null, "matcher": null, ` +
	`"ticket": "f5932197", "reply_to": {"exchange": "reply.celery.pidbox", "routing_key": "4cd5"}}`

// tasks are a System with one task that runs and one that waits.
type tasks struct{ done []string }

func message(id, body string) *broker.Delivery {
	return &broker.Delivery{RoutingKey: "celery", Body: []byte(body), Properties: broker.Properties{
		ContentType: "application/json", Headers: map[string]any{"task": "proj.add", "id": id, "argsrepr": "(2, 2)", "kwargsrepr": "{}", "stamps": map[string]any{"of": id}},
	}}
}

func (*tasks) Taken() []actors.Taken {
	return []actors.Taken{
		{Pool: "celery", Message: message("a", `[[2, 2], {}, {}]`), Early: true, Running: &actors.Task{ID: "a", Worker: "celery/1", Since: time.Unix(5, 0)}},
		{Pool: "celery", Message: message("b", `[[3], {"y": 4}, {}]`)},
		{Pool: "other", Message: message("c", `[[], {}, {}]`)},
	}
}

func (*tasks) Tree() *supervisor.Node {
	pid := func(n int) *int { return &n }
	return &supervisor.Node{ID: "root", PID: pid(1), Children: []*supervisor.Node{{ID: "celery/1", PID: pid(42)}, {ID: "other/1", PID: pid(43)}}}
}

func (*tasks) Stats() []actors.PoolStats {
	return []actors.PoolStats{{Pool: "celery", Queue: "celery", Size: 2, High: 8}, {Pool: "other", Queue: "other", Size: 9}}
}

func (s *tasks) Terminate(_ context.Context, id, signal string) (int, error) {
	if id != "a" {
		return 0, supervisor.ErrNotFound
	}
	if signal != "SIGTERM" {
		id += " " + signal
	}
	return 1, s.note("cancel", id)
}

func (s *tasks) note(what ...any) error {
	s.done = append(s.done, fmt.Sprint(what...))
	return nil
}

func (s *tasks) Recycle(_ context.Context, id string) error  { return s.note("recycle ", id) }
func (s *tasks) Kill(id string) error                        { return s.note("kill ", id) }
func (s *tasks) Pause(_ context.Context, pool string) error  { return s.note("pause ", pool) }
func (s *tasks) Resume(_ context.Context, pool string) error { return s.note("resume ", pool) }

func (s *tasks) Scale(ctx context.Context, pool string, n int) error {
	<-ctx.Done() // a process takes longer to start than anybody waits
	return errors.Join(s.note("scale ", pool, n), context.Cause(ctx))
}

func node() (*Node, *tasks) {
	n := New(&appconfig.App{ControlExchange: "celery", Remote: appconfig.Remote{
		Node: "celery@host", QueueTTL: 300, QueueExpires: 10, Report: "software", Conf: json.RawMessage(`{"enable_utc":true}`),
		Tasks:  map[string]map[string]string{"proj.add": {"name": "proj.add", "rate_limit": "5/s"}, "celery.chain": {}},
		Queues: []map[string]any{{"name": "celery"}}, PlainTypes: []string{jsonType},
	}}, slog.New(slog.DiscardHandler))
	s := new(tasks)
	n.System = s
	n.Add("celery")
	return n, s
}

func TestAnswers(t *testing.T) {
	info := func(id, args, kwargs, rest string) string {
		return fmt.Sprintf(`{"acknowledged":%s,"args":%s,"delivery_info":{"exchange":"","priority":0,"redelivered":false,"routing_key":"celery"},`+
			`"hostname":"celery@host","id":%q,"kwargs":%s,"name":"proj.add",%s}`, map[bool]string{true: "true", false: "false"}[id == "a"], args, id, kwargs, rest)
	}
	const runs, waits = `"time_start":5,"type":"proj.add","worker_pid":42`, `"time_start":null,"type":"proj.add","worker_pid":null`
	for _, tt := range []struct{ method, arguments, want string }{
		{"ping", `{}`, `{"ok":"pong"}`},
		{"report", `{}`, `{"ok":"software"}`},
		{"conf", `{"with_defaults": false}`, `{"enable_utc":true}`},
		{"active", `{"safe": false}`, "[" + info("a", "[2,2]", "{}", runs) + "]"},
		{"active", `{"safe": true}`, "[" + info("a", `"(2, 2)"`, `"{}"`, runs) + "]"},
		{"reserved", `{}`, "[" + info("b", "[3]", `{"y":4}`, waits) + "]"},
		{"scheduled", `{}`, "[]"},
		{"query_task", `{"ids": ["b", "c", "x"]}`, `{"b":["reserved",` + info("b", "[3]", `{"y":4}`, waits) + "]}"},
		{"registered", `{"taskinfoitems": []}`, `["proj.add [rate_limit=5/s]"]`},
		{"registered", `{"taskinfoitems": ["name"], "builtins": true}`, `["celery.chain","proj.add [name=proj.add]"]`},
		{"active_queues", `{}`, `[{"name":"celery"}]`},
		{"revoke", `{"task_id": "b", "terminate": false, "signal": "SIGTERM"}`, `{"ok":"tasks b flagged as revoked"}`},
		{"revoke", `{"task_id": ["a", "b"], "terminate": true, "signal": "SIGTERM"}`, `{"ok":"terminate: a"}`},
		{"terminate", `{"signal": "SIGTERM", "task_id": ["b"]}`, `{"ok":"terminate: tasks unknown"}`},
		{"pool_shrink", `{"n": 2}`, `{"error":"cannot remove 2 of 2 processes: one must remain. To stop taking tasks, cancel the consumer"}`},
		{"rate_limit", `{"task_name": "proj.add", "rate_limit": "5/m"}`, `{"ok":"new rate limit set successfully"}`},
		{"rate_limit", `{"task_name": "proj.add", "rate_limit": 0}`, `{"ok":"rate limit disabled successfully"}`},
		{"rate_limit", `{"task_name": "proj.no", "rate_limit": 2.5}`, `{"error":"unknown task"}`},
		{"rate_limit", `{"task_name": "proj.add", "rate_limit": "5/d"}`, `{"error":"Invalid rate limit string: \"5/d\": want a number of tasks with /s, /m or /h, such as 10/m"}`},
		{"revoke", `{"task_id": "a", "terminate": 1}`, `{"ok":"terminate: a"}`},
		{"revoke", `{"task_id": "a", "terminate": 0}`, `{"ok":"tasks a flagged as revoked"}`},
		{"revoke_by_stamped_headers", `{"headers": ["of=a"], "terminate": "yes"}`, `{"ok":"headers of=a revoked"}`},
		{"registered", `{"taskinfoitems": ["name"], "builtins": 1}`, `["celery.chain","proj.add [name=proj.add]"]`},
		{"pool_shrink", `{"n": "2"}`, `{"error":"cannot remove 2 of 2 processes: one must remain. To stop taking tasks, cancel the consumer"}`},
		{"time_limit", `{"task_name": "proj.no", "soft": 1}`, `{"error":"unknown task"}`},
		{"cancel_consumer", `{"queue": "other"}`, `{"error":"no pool has the queue \"other\": add one to the configuration and ` + "`magne-actors reload`" + `, or name the queue with -Q"}`},
		{"enable_events", `{}`, `{"ok":"task events enabled"}`},
		{"disable_events", `{}`, `{"ok":"task events already disabled"}`},
		{"heartbeat", `{}`, `null`},
		{"dance", `{}`, `{"error":"magne-actors has no remote control command \"dance\""}`},
	} {
		n, _ := node()
		if diff := cmp.Diff(tt.want, ask(t, n, tt.method, tt.arguments)); diff != "" {
			t.Errorf("%s %s (-want +got):\n%s", tt.method, tt.arguments, diff)
		}
	}
}

// ask is the answer of a node as JSON.
func ask(t *testing.T, n *Node, method, arguments string) string {
	t.Helper()
	r := &request{Method: method}
	if err := json.Unmarshal([]byte(arguments), &r.Arguments); err != nil {
		t.Fatal(err)
	}
	answer, err := json.Marshal(n.answer(t.Context(), r))
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

// TestChanges: what is asked for reaches the system.
func TestChanges(t *testing.T) {
	for _, tt := range []struct{ method, arguments, want, done string }{
		{"pool_grow", `{"n": 3}`, `{"ok":"pool will grow"}`, "scale celery5"},
		{"cancel_consumer", `{"queue": "celery"}`, `{"ok":"no longer consuming from celery"}`, "pause celery"},
		{"add_consumer", `{"queue": "celery", "exchange": null}`, `{"ok":"add consumer celery"}`, "resume celery"},
		{"terminate", `{"task_id": "a", "signal": "SIGKILL"}`, `{"ok":"terminate: a"}`, "kill celery/1"},
		{"terminate", `{"task_id": "a", "signal": "usr1"}`, `{"ok":"terminate: a"}`, "cancela SIGUSR1"},
		{"revoke_by_stamped_headers", `{"headers": ["of=a"], "terminate": true, "signal": 9}`, `{"ok":"headers of=a revoked"}`, "kill celery/1"},
		{"revoke_by_stamped_headers", `{"headers": {"of": "b"}, "terminate": true, "signal": 9}`, `{"ok":"headers of=b were not terminated"}`, ""},
		{"shutdown", `{}`, `null`, "stop"},
	} {
		n, s := node()
		n.Stop = func() { _ = s.note("stop") }
		if got := ask(t, n, tt.method, tt.arguments); got != tt.want || fmt.Sprint(s.done) != "["+tt.done+"]" {
			t.Errorf("%s: %s: did %q", tt.method, got, s.done)
		}
	}
}

// autoscaled is a System whose pool follows its load.
type autoscaled struct{ tasks }

func (*autoscaled) Stats() []actors.PoolStats {
	return []actors.PoolStats{{Pool: "celery", Queue: "celery", Size: 2, MaxSize: 8}}
}

func TestPoolGrowDoesNotChangeTheMaximumOfAnAutoscaledPool(t *testing.T) {
	n, _ := node()
	s := new(autoscaled)
	n.System = s
	if got := ask(t, n, "pool_grow", `{}`); !strings.Contains(got, "autoscaled") || len(s.done) > 0 {
		t.Errorf("got %s, and did %q", got, s.done)
	}
}

// stopping is a System with two workers that cannot be replaced.
type stopping struct {
	tasks
	recycled chan string
}

func (*stopping) Tree() *supervisor.Node {
	return &supervisor.Node{ID: "root", Children: []*supervisor.Node{{ID: "celery/1", PID: new(1)}, {ID: "celery/2", PID: new(2)}}}
}

func (s *stopping) Recycle(_ context.Context, id string) error {
	s.recycled <- id
	return errors.New("the worker is stopping")
}

func TestRestartContinuesAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := node()
		s := &stopping{recycled: make(chan string, 2)}
		n.System, n.App.Remote.PoolRestarts = s, true
		ask(t, n, "pool_restart", `{}`)
		synctest.Wait()
		if got := len(s.recycled); got != 2 {
			t.Errorf("got %d attempts, want 2", got)
		}
	})
}

// TestTimeLimit: the limits of a message are worth more than those that are set for its task.
func TestTimeLimit(t *testing.T) {
	n, _ := node()
	r := &request{Method: "time_limit", Arguments: map[string]json.RawMessage{"task_name": []byte(`"proj.add"`), "hard": []byte("9.5")}}
	if got := n.answer(t.Context(), r); !cmp.Equal(got, ok("time limits set successfully")) {
		t.Fatal(got)
	}
	for _, tt := range []struct{ own, want []any }{{[]any{nil, nil}, []any{9.5, nil}}, {[]any{int64(3), nil}, []any{int64(3), nil}}} {
		raw := &task.Raw{ContentType: jsonType, Headers: map[string]any{"task": "proj.add", "id": "a", "timelimit": tt.own}}
		m, err := n.Codec(codec.Celery{App: true}).Decode(raw)
		if err != nil || !cmp.Equal(m.Published.Headers["timelimit"], any(tt.want)) || !cmp.Equal(raw.Headers["timelimit"], any(tt.own)) {
			t.Errorf("%v: %v, %v", tt.own, m.Published.Headers, err)
		}
	}
}

// TestRequestsForOthers: pidbox is a fanout exchange, and every node gets everything.
func TestRequestsForOthers(t *testing.T) {
	for text, want := range map[string]bool{
		`{}`: true,
		`{"destination": ["a@x", "celery@host"]}`:    true,
		`{"destination": ["a@x"]}`:                   false,
		`{"pattern": "celery@*", "matcher": "glob"}`: true,
		`{"pattern": "w?@*", "matcher": "glob"}`:     false,
		`{"pattern": "cel.*t", "matcher": "pcre"}`:   true,
		`{"pattern": "host", "matcher": "pcre"}`:     false,
		`{"pattern": "(", "matcher": "pcre"}`:        false,
		`{"pattern": "nobody", "matcher": null}`:     true, // as kombu has it
	} {
		var r request
		if err := json.Unmarshal([]byte(text), &r); (err == nil && r.isFor("celery@host")) != want {
			t.Errorf("%s: %v, want %v", text, !want, want)
		}
	}
}

// TestServe has a node answer over a broker, also after the connection was lost.
func TestServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := fakebroker.New()
		n, _ := node()
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- n.Serve(ctx, b) }()
		ask := func(body string, headers map[string]any) []broker.Publication {
			b.Put("celery@host.celery.pidbox", broker.Publication{Body: []byte(body), Properties: broker.Properties{ContentType: "application/json", Headers: headers}})
			synctest.Wait()
			return b.Ready("4cd5")
		}
		synctest.Wait()
		b.CutSessions()
		time.Sleep(2 * time.Second) // the bubble's time
		now := float64(time.Now().Unix())
		for _, none := range [][]broker.Publication{
			ask(ping, map[string]any{"expires": now - 3600}),
			ask(strings.Replace(ping, `"destination": null`, `"destination": ["a@b"]`, 1), nil),
			ask("pickle", nil),
		} {
			if len(none) != 0 {
				t.Errorf("answered with %s", none[0].Body)
			}
		}
		got := ask(ping, map[string]any{"expires": now + 1, "clock": int64(70)})
		if len(got) != 1 || string(got[0].Body) != `{"celery@host":{"ok":"pong"}}` || got[0].Headers["ticket"] != "f5932197" || got[0].Headers["clock"] != int64(72) {
			t.Errorf("answers: %+v", got)
		}
		time.Sleep(n.heartbeatInterval())
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		var e map[string]any
		if err := json.Unmarshal(b.Ready("worker.heartbeat")[0].Body, &e); err != nil || e["active"] != 1.0 || e["hostname"] != "celery@host" || e["freq"] != 2.0 {
			t.Errorf("heartbeat: %v, %v", e, err)
		}
		if on, off := len(b.Ready("worker.online")), len(b.Ready("worker.offline")); on != 2 || off == 0 {
			t.Errorf("%d times online, %d times offline", on, off)
		}
	})
}

// TestRevokedTasksAreMarked: whenever a task is revoked before its worker has it, that one is told.
func TestRevokedTasksAreMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := node()
		c := n.Codec(codec.Celery{App: true})
		decode := func(id string, eta time.Duration) *task.Message {
			m, err := c.Decode(&task.Raw{ContentType: jsonType, Headers: map[string]any{"task": "add", "id": id, "eta": time.Now().Add(eta).Format(time.RFC3339Nano)}})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		count := func() int { return len(handler{n}.listScheduled(t.Context(), nil).([]any)) }
		if m := decode("a", time.Minute); m.NotBefore.IsZero() || m.Headers != nil || count() != 1 {
			t.Errorf("%+v, %d scheduled", m, count())
		}
		n.revoked.add(time.Now(), "a")
		if m := decode("a", time.Minute); !m.NotBefore.IsZero() || m.Headers[HeaderRevoked] != "true" || count() != 0 {
			t.Errorf("revoked: %+v, %d scheduled", m, count())
		}
		if m := decode("b", 0); m.Headers != nil {
			t.Errorf("another one: %+v", m)
		}
	})
}

func TestRevokedAreForgottenWhenTheSetIsFull(t *testing.T) {
	var r revoked
	now := time.Now()
	r.add(now, "old")
	r.add(now.Add(time.Hour), "a", "b", "a")
	if got := r.all(now.Add(revokedTime)); !cmp.Equal(got, []string{"b", "a"}) || !r.covers("old", false) || !r.covers("a", false) {
		t.Errorf("after 3 hours: %v", got)
	}
	for i := range maxRevoked {
		r.add(now.Add(time.Hour), fmt.Sprint(i))
	}
	if got := r.all(now); len(got) != maxRevoked || r.covers("a", false) {
		t.Errorf("%d are remembered", len(got))
	}
}

// Celery's messages have no message-id: without this, one with an early ack could run twice.
func TestTheCodecOfANodeIsUnique(t *testing.T) {
	if _, ok := new(Node).Codec(nil).(interface{ Unique() }); !ok {
		t.Error("a pool would not know a message that comes again")
	}
}
