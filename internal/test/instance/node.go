package instance

import (
	"fmt"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Broken reports what is to be seen while the broker is away: exit code 1 of tree,
// and connecting with a reason.
func Broken(root *supervisor.Node, code int) bool {
	b, r := Find(root, "broker"), Find(root, "router:p")
	return code == 1 && b != nil && b.State == "connecting" && b.LastError != "" && r.State == "connecting"
}

// Connected reports whether the instance has a session and its pool p consumes.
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

// RestartNode boots a node, and stops it before unless it is down.
func RestartNode(t testing.TB, n *testenv.Node) {
	t.Helper()
	if err := n.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Alarm has the broker block publishers, or not.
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

// AllAcked waits until a quorum queue of the node has no message, ready or unacked. That all
// tasks are done and a router holds nothing does not say so after a fault: a consumer that is
// being closed may yet hand back deliveries of tasks that have run.
func AllAcked(t testing.TB, node *testenv.Node, queue string) {
	t.Helper()
	ask := fmt.Sprintf(`{ok, Q} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<%q>>)),
		{ok, {_, N}, _} = ra:local_query(amqqueue:get_pid(Q), fun rabbit_fifo:query_messages_total/1), N`, queue)
	Eventually(t, "no message in "+queue+", ready or unacked", func() (bool, any) {
		n, err := node.Eval(t.Context(), ask)
		if err != nil {
			return false, err
		}
		return n == "0", n
	})
}
