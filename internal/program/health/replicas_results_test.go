package health_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
)

func TestDroppedResultsOfReplicasAreAddedUp(t *testing.T) {
	var all control.Work
	for i, counts := range []map[string]int64{nil, {"a": 1}, nil, {"a": 2, "b": 4}} {
		work := live(1, func(d *day) { d.DroppedResults = counts }).Work
		health.AddReplica(&all, i+1, work, noon)
	}
	if diff := cmp.Diff(control.DroppedResults{"a": 3, "b": 4}, all.Pools[0].DroppedResults); diff != "" {
		t.Error(diff)
	}
	if len(all.Warnings) > 0 {
		t.Errorf("got the warnings %v, want none", all.Warnings)
	}
}
