package instancecmd

import (
	"testing"

	"github.com/magne-actors/magne-actors/supervisor"
)

func TestDescribeWait(t *testing.T) {
	type node = supervisor.Node
	for _, c := range []struct {
		id            string
		first, second node
		want          string
	}{
		{"p/1", node{State: "up", Processes: 2}, node{State: "starting"}, "waiting for the new process of p/1 to start"},
		{"p/1", node{State: "up", Detail: "draining", StopsFirst: true}, node{State: "up"}, "waiting for p/1 to finish its jobs"},
		{"p/1", node{State: "up", StopsFirst: true}, node{State: "starting"}, "p/1 keeps working until the other workers of its pool are up"},
		{"pool:p", node{State: "starting"}, node{State: "starting"}, "waiting for 2 processes to start"},
		{"pool:p", node{State: "up", Processes: 2}, node{State: "up"}, "waiting for pool:p"},
	} {
		c.first.ID, c.first.Kind = "p/1", "slot"
		c.second.ID, c.second.Kind = "p/2", "slot"
		if got := describeWait(&node{ID: "pool:p", Children: []*node{&c.first, &c.second}}, c.id); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
