package doctest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestEventsDocument follows docs/events.md, and then kills the instance while it has events.
func TestEventsDocument(t *testing.T) {
	w := newWorld(t)
	testenv.Program(t, "php")
	node := testenv.SharedNode(t)
	vhost, url := node.VirtualHost(t)
	if _, err := node.Eval(t.Context(), fmt.Sprintf(`ok = rabbit_vhost_limit:update_limit(<<%q>>, <<"max-queues">>, 100, <<"test">>)`, vhost)); err != nil {
		t.Fatal(err)
	}
	w.url = url
	w.broker = []string{"MAGNE_BROKER_URL=" + w.url}
	publish := existingShop(t, w.url)
	publish("order.created", 0, "DE")
	publish("order.paid", 1, "DE")
	publish("order.paid", 2, "FR")

	s := student{t: t, w: w, dir: w.tmp, web: instance.FreeAddress(t)}
	var run fence
	blocks := fences(t, "docs/events.md")
	for i, f := range blocks {
		switch kind := f.lang + " " + f.word; {
		case f.lang == "php":
			s.save("billing.php", f.text)
		case kind == "sh service":
			run = f
			s.serve(run)
		case kind != "ini " && kind != "yaml " && f.lang != "go":
			s.step(blocks[i:])
		}
	}
	awaitInvoice(t, s.dir, 1, "11.90\n")
	awaitInvoice(t, s.dir, 2, "12.00\n")

	const orders = 200
	s.mustRun(fence{text: "mkfifo invoice-3.txt\n"}) // writing to it blocks, so that event is running at the kill
	for id := 3; id < orders; id++ {
		publish("order.paid", id, "DE")
	}
	awaitInvoice(t, s.dir, 10, "11.90\n")
	s.service.Kill()
	s.service = nil
	s.mustRun(fence{text: "rm invoice-3.txt\n"})
	s.serve(run)
	for id := 3; id < orders; id++ {
		awaitInvoice(t, s.dir, id, "11.90\n")
	}
	s.service.Stop()

	if isFile(filepath.Join(s.dir, "invoice-0.txt")) {
		t.Error("got an invoice for the event order.created, want none")
	}
	for queue, want := range map[string]int{"audit": orders, amqp.DeadQueue("billing"): 0} {
		if got := ready(t, w, queue); got != want {
			t.Errorf("got %d messages in %s, want %d", got, queue, want)
		}
	}
}

func TestEventsDocumentInGo(t *testing.T) {
	t.Parallel()
	vhost, url := testenv.SharedNode(t).VirtualHost(t)
	existingShop(t, url)("order.paid", 17, "DE")
	program := filepath.Join(t.TempDir(), "go-events")
	if out, err := exec.CommandContext(t.Context(), "go", "-C", testenv.File(t, "examples/go-events"), "build", "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	cmd := instance.Prepare(t.TempDir(), program)
	cmd.Env = instance.Environment("MAGNE_BROKER_URL="+url, "MAGNE_STORE_URL=sqlite:jobs.db", "MAGNE_CONTROL_WEB_LISTEN="+instance.FreeAddress(t))
	policy := instance.CommandIn(t, cmd.Dir, []string{"MAGNE_BROKER_URL=" + url}, nil, "topology", "policy").Want(t, 0)
	instance.Contains(t, policy.Stdout, "set_policy -p '"+vhost+"'")
	p := instance.Follow(t, cmd)
	p.Says("billing order 17")
	testenv.Eventually(t, "status works in the program's directory", func() (bool, any) {
		status := instance.CommandIn(t, cmd.Dir, nil, nil, "status")
		return status.Code == 0, status
	})
	p.Stop()
}

// existingShop declares the exchange and the queue of the guide, and the queue of another subscriber.
func existingShop(t *testing.T, url string) (publish func(key string, order int, country string)) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conn, err := amqp091.Dial(url)
	must(err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(err)
	must(ch.ExchangeDeclare("shop", "topic", false, false, false, false, nil))
	for queue, key := range map[string]string{"billing": "order.*", "audit": "#"} {
		_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
		must(err)
		must(ch.QueueBind(queue, key, "shop", false, nil))
	}
	return func(key string, order int, country string) {
		body := fmt.Appendf(nil, `{"order_id":%d,"country":%q,"total":"10.00"}`, order, country)
		must(ch.PublishWithContext(t.Context(), "shop", key, false, false, amqp091.Publishing{Body: body}))
	}
}

func awaitInvoice(t *testing.T, dir string, order int, want string) {
	t.Helper()
	name := fmt.Sprintf("invoice-%d.txt", order)
	testenv.Eventually(t, name+" has "+want, func() (bool, any) {
		got, _ := os.ReadFile(filepath.Join(dir, name))
		return string(got) == want, string(got)
	})
}
