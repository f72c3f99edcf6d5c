package instance

import (
	"fmt"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Broken reports whether the tree shows an unreachable broker: exit code 1, the broker node
// reconnecting with an error, and the router of pool p waiting for it.
func Broken(root *supervisor.Node, code int) bool {
	b := Find(root, "broker")
	r := Find(root, "router:p")
	return code == 1 && b != nil && b.State == "connecting" && b.LastError != "" && r.State == "connecting"
}

// Connected reports whether the instance is connected to the broker and its pool p is consuming.
func Connected(root *supervisor.Node, code int) bool {
	return code == 0 && Find(root, "broker").State == "connected" && Find(root, "router:p").State == "consuming"
}

// KillNode kills a node with -9. It first flushes declarations to disk: Mnesia writes them some
// seconds late, so the node would forget a durable queue and its confirmed messages.
// RabbitMQ 4.2 does not run Mnesia, and the error of the flush is ignored.
func KillNode(t testing.TB, n *testenv.Node) {
	t.Helper()
	if _, err := n.Eval(t.Context(), "catch mnesia:sync_log(), ok"); err != nil {
		t.Fatal(err)
	}
	if err := n.Kill(); err != nil {
		t.Fatal(err)
	}
}

// RestartNode starts a RabbitMQ node again, stopping it first if it is running.
func RestartNode(t testing.TB, n *testenv.Node) {
	t.Helper()
	if err := n.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Alarm raises or clears RabbitMQ's memory alarm, which blocks publishers.
func Alarm(t testing.TB, n *testenv.Node, on bool) {
	t.Helper()
	mark := "0.4"
	if on {
		mark = "0.00000001"
	}
	if _, err := n.Ctl(t.Context(), "set_vm_memory_high_watermark", mark); err != nil {
		t.Fatal(err)
	}
}

// AllAcked waits until a quorum queue has no ready or unacked messages. After a fault it is not
// enough to check that all tasks are done and the router is empty, because a consumer that is closing
// may still requeue deliveries whose tasks have run.
func AllAcked(t testing.TB, node *testenv.Node, queue string) {
	t.Helper()
	untilQueryIsZero(t, node, queue, "query_messages_total")
}

// AllReturned waits until a quorum queue has no unacked message. The queue takes back the messages of a
// closed connection a moment later, and until then its length leaves them out.
func AllReturned(t testing.TB, node *testenv.Node, queue string) {
	t.Helper()
	untilQueryIsZero(t, node, queue, "query_messages_checked_out")
}

func untilQueryIsZero(t testing.TB, node *testenv.Node, queue, query string) {
	t.Helper()
	ask := fmt.Sprintf(`{ok, Q} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<%q>>)),
		{ok, {_, N}, _} = ra:local_query(amqqueue:get_pid(Q), fun rabbit_fifo:%s/1), N`, queue, query)
	testenv.Eventually(t, query+" is 0 for "+queue, func() (bool, any) {
		n, err := node.Eval(t.Context(), ask)
		if err != nil {
			return false, err
		}
		return n == "0", n
	})
}
