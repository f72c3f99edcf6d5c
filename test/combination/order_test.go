package combination

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

const (
	inOrder = "jobs in order"
	classic = "classic queue"
)

// fixedFeatures are only for scenarios that a test chooses by hand. Most other features change the order
// on purpose, or hold jobs for longer than a short consumer timeout.
func fixedFeatures() []feature {
	return []feature{
		{name: dramatiq},
		{name: durable},
		{name: goWorker},
		{name: classic, apply: func(g *generator) { g.set("priorities: 1") }},
		{name: ackTimeout, apply: func(g *generator) {
			long := g.job(0, "wait")
			g.step(func(d *driver) { d.outlastTimeout(long) })
		}},
		{name: inOrder, apply: func(g *generator) {
			g.set("watermarks: {high: 4, low: 3}")
			blocker, jobs := g.job(0, "wait"), g.plain(10, 0)
			g.step(func(d *driver) { d.disturbOrder(blocker, jobs) })
		}},
	}
}

// disturbOrder returns the same waiting jobs to their queue several times. It peeks at as many as the
// pool prefetches, because a quorum queue puts a returned message behind those that returned earlier.
func (d *driver) disturbOrder(blocker *job, jobs []*job) {
	d.publish(append([]*job{blocker}, jobs...)...)
	d.waitFor(func() bool { return d.started(blocker) })
	for range 4 {
		d.members[0].UntilNode("router:"+pool, "has prefetched", func(n *supervisor.Node) bool { return instance.Number(n.InFlight) == 4 })
		d.whilePaused(func() {
			d.client.Holds(d.queue, len(jobs))
			d.mustRun(0, "queue", "peek", "-n", "4", d.queue)
		})
	}
	d.release(blocker)
}

// checkOrder: without a fault, one worker finishes jobs in the order in which they were sent.
func (a *analysis) checkOrder() string {
	if !a.has(inOrder) {
		return ""
	}
	var last *history
	for i, e := range a.journal {
		if h := a.byKey[e.Key]; e.Kind == evEnd && e.Result == "ok" && h != nil {
			if last != nil && h.position < last.position {
				return fmt.Sprintf("line %d: %s finished after %s, which was sent later", i+1, h.Key, last.Key)
			}
			last = h
		}
	}
	return ""
}
