package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// report is what publish prints with -o json.
type report struct {
	Queue, ID                               string
	Confirmed, Unroutable, Refused, Unknown int
	Seconds                                 float64
	Due                                     *time.Time
}

func reportOf(t testing.TB, r instance.Result) report {
	t.Helper()
	var got report
	d := json.NewDecoder(strings.NewReader(r.Stdout))
	d.DisallowUnknownFields()
	if err := d.Decode(&got); err != nil {
		t.Fatalf("publish -o json: %v\n%s", err, r.Stdout)
	}
	if got.Seconds <= 0 {
		t.Errorf("seconds: got %v", got.Seconds)
	}
	got.Seconds = 0
	return got
}

func TestPublishUnroutable(t *testing.T) {
	r, queue := instance.Begin(t)
	got := instance.Command(t, nil, "publish", "--url", r.URL, "--queue", queue, "-n", "3", "hello").Want(t, 1)
	if !strings.Contains(got.Stderr, "3 unroutable") {
		t.Errorf("stderr: %s", got.Stderr)
	}
	got = instance.Command(t, nil, "publish", "--url", r.URL, "--queue", queue, "-n", "3", "-o", "json", "hello").Want(t, 1)
	if got, want := reportOf(t, got), (report{Queue: queue, Unroutable: 3}); got != want {
		t.Errorf("report: got %+v, want %+v", got, want)
	}
	// With a configuration, too: publish declares nothing.
	a := instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", queue)}.Write(t)
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "hello").Want(t, 1)
}

func TestPublishMany(t *testing.T) {
	r, queue := instance.Begin(t)
	r.Declare(queue, nil)
	got := instance.Command(t, nil, "publish", "--url", r.URL, "--queue", queue, "-n", "1000", "-o", "json", "hello", "1", "word", `{"a": [2]}`).Want(t, 0)
	if got, want := reportOf(t, got), (report{Queue: queue, Confirmed: 1000}); got != want {
		t.Errorf("report: got %+v, want %+v", got, want)
	}
	ids := map[string]bool{}
	for _, d := range r.Take(queue, 1000) {
		var m struct {
			Task, ID string
			Args     json.RawMessage
		}
		if err := json.Unmarshal(d.Body, &m); err != nil {
			t.Fatal(err)
		}
		if m.Task != "hello" || string(m.Args) != `[1,"word",{"a":[2]}]` || d.MessageId != m.ID || d.DeliveryMode != amqp091.Persistent {
			t.Fatalf("message %s, id %q, mode %d", d.Body, d.MessageId, d.DeliveryMode)
		}
		ids[m.ID] = true
	}
	if len(ids) != 1000 {
		t.Errorf("different ids: got %d, want 1000", len(ids))
	}
}

func TestPublishFrom(t *testing.T) {
	r, queue := instance.Begin(t)
	r.Declare(queue, nil)
	file := filepath.Join(t.TempDir(), "args.jsonl")
	if err := os.WriteFile(file, []byte("[1, \"a\"]\n\n[]\n[{\"k\": null}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	instance.Command(t, nil, "publish", "--url", r.URL, "--queue", queue, "--from", file, "hello").Want(t, 0)
	var args []string
	for _, d := range r.Take(queue, 3) {
		var m struct{ Args json.RawMessage }
		if err := json.Unmarshal(d.Body, &m); err != nil {
			t.Fatal(err)
		}
		args = append(args, string(m.Args))
	}
	if want := []string{`[1, "a"]`, `[]`, `[{"k": null}]`}; !slices.Equal(args, want) {
		t.Errorf("arguments: got %q, want %q", args, want)
	}

	got := instance.Command(t, instance.Numbers(0, 500), "publish", "--url", r.URL, "--queue", queue, "--from", "-", "-o", "json", "hello").Want(t, 0)
	if got, want := reportOf(t, got), (report{Queue: queue, Confirmed: 500}); got != want {
		t.Errorf("report: got %+v, want %+v", got, want)
	}
	r.Take(queue, 500)

	// What stands before a bad line is published, and the line is named.
	bad := instance.Command(t, strings.NewReader("[1]\n[2]\n{\"no\": \"array\"}\n[4]\n"), "publish", "--url", r.URL, "--queue", queue, "--from", "-", "hello").Want(t, 2)
	if !strings.Contains(bad.Stderr, "stdin:3: not a JSON array") {
		t.Errorf("stderr: %s", bad.Stderr)
	}
	r.Take(queue, 2)
	indented := instance.Command(t, strings.NewReader("[\n  1\n]\n"), "publish", "--url", r.URL, "--queue", queue, "--from", "-", "hello").Want(t, 2)
	instance.Contains(t, indented.Stderr, "stdin:1: ", "its whole array on one line")
}

// TestPublishRefused: a queue that takes no more is worth another try.
func TestPublishRefused(t *testing.T) {
	r, queue := instance.Begin(t)
	r.Declare(queue, amqp091.Table{"x-max-length": int32(2), "x-overflow": "reject-publish"})
	got := instance.Command(t, nil, "publish", "--url", r.URL, "--queue", queue, "-n", "5", "-o", "json", "hello").Want(t, 75)
	if got, want := reportOf(t, got), (report{Queue: queue, Confirmed: 2, Refused: 3}); got != want {
		t.Errorf("report: got %+v, want %+v", got, want)
	}
	r.Take(queue, 2)
}

// TestPublishMagne: the magne codec needs no --queue, and publishes to the
// exchange that magne's consumers bind.
func TestPublishMagne(t *testing.T) {
	t.Parallel()
	r, queue := instance.BeginNamed(t, "E2E_PUBLISH_MAGNE")
	a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, codec: magne, tasks: {e2e_publish_magne: {builtin: echo}}}", queue)})
	instance.Command(t, nil, "publish", "--url", r.URL, "--codec", "magne", "-n", "7", "e2e_publish_magne").Want(t, 0)
	a.Settled("p", 7)
	if n := r.Ready(instance.Dead(queue)); n != 0 {
		t.Errorf("dead letters: %d", n)
	}
	a.Stop()
}

// TestPublishInterrupted: the count that is reported is what is in the queue.
func TestPublishInterrupted(t *testing.T) {
	for _, source := range []string{"number", "stdin"} {
		t.Run(source, func(t *testing.T) {
			r, queue := instance.Begin(t)
			r.Declare(queue, nil)
			args := []string{"publish", "--url", r.URL, "--queue", queue, "-o", "json"}
			var stdin io.Reader
			if source == "number" {
				args = append(args, "-n", "100000000", "hello")
			} else {
				in, out, err := os.Pipe()
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { in.Close(); out.Close() })
				if _, err := instance.Numbers(0, 100).WriteTo(out); err != nil { // the input then stays open without further lines
					t.Fatal(err)
				}
				stdin, args = in, append(args, "--from", "-", "hello")
			}
			p := instance.Spawn(t, t.TempDir(), nil, stdin, args...)
			testenv.Eventually(t, "100 messages in the queue", func() (bool, any) {
				p.Running()
				n := r.Ready(queue)
				return n >= 100, n
			})
			p.Signal(syscall.SIGINT)
			if code := p.Wait(); code != 1 {
				t.Errorf("exit code: got %d, want 1\n%s", code, p.Stderr.Tail())
			}
			got := reportOf(t, instance.Result{Code: p.Code, Stdout: p.Stdout.String(), Stderr: p.Stderr.String()})
			if got.Confirmed < 100 || got != (report{Queue: queue, Confirmed: got.Confirmed}) {
				t.Errorf("report: got %+v, want at least 100 confirmed and nothing else", got)
			}
			said := regexp.MustCompile(`interrupted after (\d+)`).FindStringSubmatch(p.Stderr.String())
			if len(said) != 2 || said[1] != strconv.Itoa(got.Confirmed) {
				t.Errorf("stderr: %s, want: interrupted after %d", p.Stderr.Tail(), got.Confirmed)
			}
			r.Holds(queue, got.Confirmed)
		})
	}
}

// TestPublishUnreachable: no broker is 3, and a wrong password is 3.
func TestPublishUnreachable(t *testing.T) {
	r, queue := instance.Begin(t)
	instance.Command(t, nil, "publish", "--url", "amqp://127.0.0.1:1/", "--queue", queue, "hello").Want(t, 3)
	instance.Command(t, nil, "publish", "--url", instance.WrongPassword(t, r.URL, "nonsense"), "--queue", queue, "hello").Want(t, 3)
	instance.Command(t, nil, "publish", "--url", strings.TrimSuffix(r.URL, "/")+"/no-such-vhost", "--queue", queue, "hello").Want(t, 3)
}

func TestPublishReachesOnlyTheNamedQueue(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		kinds := []string{"topic", "fanout", "direct"}
		pools := ""
		for _, kind := range kinds {
			pools += fmt.Sprintf("%[1]s: {exchange: {name: %[1]s, type: %[1]s, key: 'order.*'}, tasks: {hello: {builtin: echo}}}\n", kind)
		}
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: pools})
		r.Declare("audit", nil)
		for _, kind := range kinds {
			if err := r.Ch.QueueBind("audit", "#", kind, false, nil); err != nil {
				t.Fatal(err)
			}
			a.PublishTo(kind, 1, "hello")
			a.Settled(kind, 1)
		}
		said(a, 0, "publish hello --queue topic --exchange topic")
		r.Take("audit", 1)
		said(a, 1, "publish hello --queue topic --in 1h --exchange missing", "does not exist", "nothing was published")
		said(a, 0, "spool flush --spool-dir "+a.Dir+"/missing", "does not exist")
		said(a, 2, "spool drop --yes --spool-dir "+a.Dir+"/missing", "does not exist")
		a.Stop()
	})
}

func TestPublishNeedsOnlyTheQueuesOwnExchange(t *testing.T) {
	t.Parallel()
	node := testenv.SharedNode(t)
	vhost, url := node.VirtualHost(t)
	a := instance.Start(t, instance.Setup{URL: url, Pools: "old: {codec: magne, tasks: {a: {builtin: echo}}}\n" +
		"fan: {exchange: {name: fan, type: fanout}, tasks: {c: {builtin: echo}}}\n" +
		"new: {exchange: {name: own, type: direct}, tasks: {b: {builtin: echo}}}"})
	if out, err := node.Eval(t.Context(), fmt.Sprintf(`rabbit_auth_backend_internal:add_user(<<%[1]q>>, <<"guest">>, <<"test">>), `+
		`rabbit_auth_backend_internal:set_permissions(<<%[1]q>>, <<%[1]q>>, <<"^$">>, <<"^(OLD|own|fan)$">>, <<"^$">>, <<"test">>).`, vhost)); err != nil {
		t.Fatal(out, err)
	}
	producer := []string{"MAGNE_BROKER_URL=amqp://" + vhost + ":guest" + url[strings.Index(url, "@"):]}
	for pool, task := range map[string]string{"old": "a", "new": "b", "fan": "c"} {
		instance.CommandIn(t, a.Dir, producer, nil, "publish", task).Want(t, 0)
		a.Settled(pool, 1)
	}
	a.Stop()
}
