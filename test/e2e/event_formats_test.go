package e2e_test

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"os/exec"
	"regexp"
	"testing"

	goamqp "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const kombuPublisher = `import sys, kombu
with kombu.Connection(sys.argv[1], transport_options={"confirm_publish": True}) as c:
    c.Producer().publish(["kombu"], routing_key="work", compression="gzip")
    c.Producer().publish('["Zo\xeb"]', routing_key="work", content_type="application/json", content_encoding="latin-1")`

// Each event fails twice, becomes a dead letter, and is replayed.
func TestEncodedEventsSurviveRetriesAndReplays(t *testing.T) {
	t.Parallel()
	node := testenv.SharedNode(t)
	if exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", "import kombu").Run() != nil {
		testenv.Missing(t, "python3-kombu is missing")
	}
	_, address := vhost(t, node)
	e := instance.NewEndpoint(t)
	e.Answer = func(w http.ResponseWriter, r *instance.Request) {
		if len(e.Seen(r.Key())) <= 2 {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	a := instance.Start(t, instance.Setup{URL: address, Pools: instance.Hook("work", e.URL, "events: hook\nretry: {max_attempts: 2, initial: 1s, jitter: 0}")})
	r := instance.Dial(t, address)

	if out, err := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", kombuPublisher, address).CombinedOutput(); err != nil {
		t.Fatalf("kombu: %v\n%s", err, out)
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write([]byte(`["spring"]`))
	w.Close()
	r.Declare("expiring", amqp091.Table{"x-message-ttl": int32(0), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"})
	r.Publish("expiring", amqp091.Publishing{ContentEncoding: "gzip, UTF-8", Body: packed.Bytes()})
	publishAMQP10(t, address, `["amqp10"]`)
	bodies := []string{`["kombu"]`, `["Zoë"]`, `["spring"]`, `["amqp10"]`}

	r.Holds(instance.Dead("work"), len(bodies))
	shown := instance.Command(t, nil, "dlq", "show", "p", "-c", a.Config).Want(t, 0).Stdout
	instance.Contains(t, shown, bodies...)
	for _, id := range regexp.MustCompile(`sha:\w+`).FindAllString(shown, -1) {
		instance.Command(t, nil, "dlq", "replay", "p", "--id", id, "-c", a.Config).Want(t, 0)
	}
	for _, body := range bodies {
		testenv.Eventually(t, "three runs of "+body, func() (bool, any) { return len(e.Seen(body)) == 3, e.BegunRuns() })
	}
	for i, run := range e.Seen(`["spring"]`) {
		if got := run.Headers["x-first-death-queue"]; got != "expiring" {
			t.Errorf("run %d: got x-first-death-queue %q, want expiring", i+1, got)
		}
	}
	a.Stop()
}

// publishAMQP10 publishes text to the queue work as an AMQP 1.0 string.
func publishAMQP10(t *testing.T, address, text string) {
	t.Helper()
	u, err := amqp091.ParseURI(address)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := goamqp.Dial(t.Context(), address, &goamqp.ConnOptions{HostName: "vhost:" + u.Vhost})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := session.NewSender(t.Context(), "/queues/work", nil)
	if err == nil {
		err = sender.Send(t.Context(), &goamqp.Message{Value: text}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}
