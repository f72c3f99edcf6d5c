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

func TestARestartWaitsOnlyForTheFirstStartOfEachWorker(t *testing.T) {
	starts := firstStarts{}
	for _, step := range []struct {
		worker          supervisor.Node
		pending, failed bool
	}{
		{supervisor.Node{State: "starting", Generation: 4}, true, false},
		{supervisor.Node{State: "starting", Generation: 5, PID: new(1)}, true, false},
		{supervisor.Node{State: "starting", Generation: 5, PID: new(1)}, true, false},
		{supervisor.Node{State: "starting", Generation: 6, PID: new(2), LastExitWhy: "start"}, false, true},
		{supervisor.Node{State: "backoff", Generation: 5}, false, true},
		{supervisor.Node{State: "starting", Scaling: true}, false, false},
		{supervisor.Node{State: "starting", Generation: 6}, false, false}, // it has been recycled
		{supervisor.Node{State: "backoff", Generation: 7, LastExitWhy: "exit"}, false, false},
	} {
		if pending, failed := starts.judge([]*supervisor.Node{&step.worker}); pending != step.pending || (failed != nil) != step.failed {
			t.Errorf("%s in generation %d: got pending %v and failed %v", step.worker.State, step.worker.Generation, pending, failed != nil)
		}
	}
}
