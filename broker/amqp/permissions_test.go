package amqp

import (
	"context"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// During an alarm, the broker can refuse one check's message and then block the connection. The next
// check must report that block, and not wait for a channel that the broker never opens.
func TestMayOnAConnectionThatIsAlreadyBlocked(t *testing.T) {
	t.Parallel()
	node := testenv.Private(t, testenv.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	if out, err := node.Ctl(ctx, "set_vm_memory_high_watermark", "0.000001"); err != nil {
		t.Fatal(err, out)
	}
	a, err := Dialer{URL: node.URL}.Admin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close(ctx)
	ch, err := a.connection.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if err := ch.Publish("", "nobody", false, false, amqp091.Publishing{}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the broker blocks the connection", func() bool { return len(a.connection.blocks) > 0 })

	grant, _, err := a.May(ctx, Right{Permission: "write", Kind: "exchange"})
	if grant != Unclear || err != nil || !strings.Contains(a.Blocked(), "memory") {
		t.Errorf("got %s, %v and the block %q; want unclear, no error and the memory alarm", grant, err, a.Blocked())
	}
}
