package monitor

import (
	"context"
	"slices"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/supervisor"
)

// tree returns the supervision tree with queue lengths that are as fresh as those of work.
func (m *Monitor) tree() *supervisor.Node {
	if m.offline() { // a probe would fail, and delay the first one after the connection
		return m.system.Tree()
	}
	ctx, cancel := context.WithTimeout(context.Background(), glance)
	defer cancel()
	answer := m.prober.Ask(ctx)
	m.showLengths(answer)
	root := m.system.Tree()
	// A router has the result of the last readiness check, which may have run before the pool subscribed.
	if routers := unreadyRouters(root); len(routers) > 0 {
		clearUnready(routers, m.judged(answer).Pools)
	}
	return root
}

// unreadyRouters returns the routers whose state is healthy, but whose pool was not ready at the last check.
func unreadyRouters(n *supervisor.Node) (routers []*supervisor.Node) {
	if n == nil {
		return nil
	}
	if n.Consumer != nil && n.Consumer.Unready != "" && control.StateHealth(n.State) == control.Healthy {
		routers = append(routers, n)
	}
	for _, child := range n.Children {
		routers = append(routers, unreadyRouters(child)...)
	}
	return routers
}

// clearUnready corrects the routers whose pools are ready.
func clearUnready(routers []*supervisor.Node, pools []health.Pool) {
	for _, router := range routers {
		if slices.ContainsFunc(pools, func(p health.Pool) bool { return p.Ready && router.ID == "router:"+p.Pool }) {
			router.Consumer.Unready = ""
		}
	}
}
