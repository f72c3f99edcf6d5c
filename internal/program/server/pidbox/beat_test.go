package pidbox

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/fleet"
)

func TestBeatRunner(t *testing.T) {
	member := func(id, roles string, joined int64, leads bool) fleet.InstanceStatus {
		return fleet.InstanceStatus{ID: id, Identity: fleet.Identity{Roles: roles}, Joined: time.Unix(joined, 0), Leads: leads}
	}
	type members = []fleet.InstanceStatus
	for name, tt := range map[string]struct {
		status actors.FleetStatus
		want   string // the id, or a part of the error
	}{
		"the leader":          {actors.FleetStatus{Instances: members{member("old", "beat:a", 1, false), member("new", "beat:b beat:a", 2, true)}}, "new"},
		"a leader without -B": {actors.FleetStatus{Instances: members{member("other", "beat:ab", 1, true), member("new", "beat:a", 3, false), member("old", "beat:a", 2, false)}}, "old"},
		"no contact":          {actors.FleetStatus{Problem: "offline", Instances: members{member("old", "beat:a", 1, true)}}, "no contact"},
	} {
		got, err := beatRunner(&tt.status, "beat:a")
		if got.ID != tt.want && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: got %q, %v, want %q", name, got.ID, err, tt.want)
		}
	}
}
