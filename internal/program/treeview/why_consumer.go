package treeview

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// consumer adds the problems of a router's consumer, and its recent activity.
func (w *why) consumer(n *supervisor.Node) {
	c := n.Consumer
	if c == nil {
		return
	}
	if c.State == treenode.Blocked {
		w.addf("The broker has blocked publishes for %s: %s. Jobs keep running; retries and dead letters wait for the broker and count as in flight.",
			display.Age(w.now.Sub(c.Since)), c.Cause)
	}
	if n.LastError != "" && n.LastError != c.Cause && c.State == treenode.Consuming {
		w.addf("It cannot publish retries or dead letters: %s. The original messages stay unsettled, and it retries automatically.", w.reason(n))
	}
	if c.Old > 0 {
		w.addf("%s for more than half of the broker's ack timeout, the oldest for %s. They are isolated on their own consumer; at the timeout the broker requeues them.",
			display.CountPhrase(c.Old, "delivery has been unsettled", "deliveries have been unsettled"), display.Age(w.now.Sub(c.Oldest)))
	}
	if evidence := w.evidence(c); evidence != "" {
		w.addf("%s", evidence)
	}
}

// evidence describes the recent activity of a consumer: its tag, its last delivery and the last check
// of its queue.
func (w *why) evidence(c *supervisor.Consumer) string {
	var parts []string
	if c.Tag != "" {
		parts = append(parts, "its consumer is "+c.Tag)
	}
	if !c.LastDelivery.IsZero() {
		parts = append(parts, "the last delivery came "+ago(c.LastDelivery, w.now))
	}
	if !c.LastProbe.IsZero() && !c.Starved && !outdated(c) {
		parts = append(parts, fmt.Sprintf("the queue was checked %s: %s", ago(c.LastProbe, w.now), c.Probe))
	}
	if len(parts) == 0 {
		return ""
	}
	return display.Capital(strings.Join(parts, "; ")) + "."
}

// connecting adds the sentence for a node that is waiting for the broker or for its first worker.
func (w *why) connecting(n *supervisor.Node) {
	if n.Kind == treenode.Router && awaitsFirstWorker(n) {
		w.addf("%s has been waiting%s: it starts consuming when a worker of its pool is up.", n.ID, w.lasting(n))
		return
	}
	switch b := w.session(n); {
	case n.Consumer != nil && n.Consumer.Fault == "store":
		w.addf("%s has been waiting%s: %s.", n.ID, w.lasting(n), n.Consumer.Cause)
	case w.lostConsumer(n):
	case n.Kind == treenode.Router && b != nil && b.State == treenode.Connected:
		w.addf("%s has been waiting%s: the broker has not confirmed its consumer. A quorum queue does not reply while it has no leader; check `rabbitmq-queues quorum_status`.",
			n.ID, w.lasting(n))
	default:
		w.addf("%s has had no connection%s%s.%s", n.ID, w.lasting(n), w.because(n), w.redial(n))
	}
}

// lostConsumer adds a sentence if n has lost its consumer while the connection stayed up. It reports
// whether it added one.
func (w *why) lostConsumer(n *supervisor.Node) bool {
	c := n.Consumer
	if c == nil || c.Cause == "" {
		return false
	}
	if b := w.session(n); c.State == treenode.Connecting && (b == nil || b.State != treenode.Connected) {
		return false
	}
	w.addf("%s has had no consumer for %s: %s. %s", n.ID, display.Age(w.now.Sub(c.Since)), c.Cause, w.again(c))
	return true
}

// again returns a sentence about the next attempt to consume.
func (w *why) again(c *supervisor.Consumer) string {
	switch {
	case c == nil:
		return "It retries automatically."
	case c.NextTry.After(w.now):
		return "It retries in " + display.Age(c.NextTry.Sub(w.now)) + "."
	}
	return "It is retrying now."
}

// redial returns a sentence about the next attempt to connect to the broker, or "" if none is
// scheduled.
func (w *why) redial(n *supervisor.Node) string {
	if n.Kind != treenode.Broker || n.Until == nil || !n.Until.After(w.now) {
		return ""
	}
	return " The next connection attempt is in " + display.Age(n.Until.Sub(w.now)) + "."
}

func ago(t, now time.Time) string { return display.Age(now.Sub(t)) + " ago" }

// consumption returns the CONSUMER cell: the consumer's state and the time since its last delivery.
func consumption(n *supervisor.Node, now time.Time) string {
	c := n.Consumer
	if c == nil {
		return "-"
	}
	text := clean(c.State)
	if c.Starved {
		text += " starved"
	}
	if !c.LastDelivery.IsZero() {
		text += ", last " + display.Age(now.Sub(c.LastDelivery))
	}
	return text
}

// consumer writes the "consumer" section of Inspect for a router.
func consumer(b *strings.Builder, c *supervisor.Consumer, now time.Time) {
	if c == nil {
		return
	}
	b.WriteString("\nconsumer\n")
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	field := func(name, text string) {
		if text != "" {
			fmt.Fprintf(w, "  %s\t%s\n", name, text)
		}
	}
	at := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return moment(&t, now)
	}
	field("state", clean(c.State))
	field("since", at(c.Since))
	field("tag", clean(c.Tag))
	field("last delivery", at(c.LastDelivery))
	field("last probe", at(c.LastProbe))
	field("probe", clean(c.Probe))
	if c.Starved {
		field("starved", "true")
	}
	field("cause", clean(c.Cause))
	field("fault", clean(c.Fault))
	field("next try", at(c.NextTry))
	if c.Old > 0 {
		field("old deliveries", fmt.Sprintf("%d, the oldest since %s", c.Old, at(c.Oldest)))
	}
	if c.Isolated > 0 {
		field("isolated", display.Count(c.Isolated, "consumer"))
	}
	_ = w.Flush() // into memory
}

// outdated reports whether the last check of the queue was made before the current consumer started.
func outdated(c *supervisor.Consumer) bool {
	return c != nil && c.State == treenode.Consuming && !c.LastProbe.IsZero() && c.LastProbe.Before(c.Since)
}

// session returns the broker connection node that n uses. Each replica has its own.
func (w *why) session(n *supervisor.Node) *supervisor.Node {
	if _, number := control.CutReplica(n.ID); number > 0 {
		return treequery.Find(w.root, control.At("broker", number))
	}
	return treequery.Find(w.root, "broker")
}
