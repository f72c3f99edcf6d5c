package health

import (
	"testing"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

func TestAFullBrokerIsNotCalledUnreachable(t *testing.T) {
	var s actors.PoolStats
	s.Liveness.Cause = "506 RESOURCE_ERROR - cannot declare exchange 'x' in vhost '/': no space left on disk"
	if _, _, got := condition(&Pool{}, &s, &control.PoolWork{}, view{offline: true}); got != "The broker's disk is full." {
		t.Errorf(`got %q, want "The broker's disk is full."`, got)
	}
}
