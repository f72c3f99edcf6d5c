package restart

import (
	"testing"

	"github.com/magne-actors/magne-actors/supervisor"
)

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
