package server

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
)

func TestMigrateIsAdvisedOnlyIfTheInstanceCanTakeTheJobs(t *testing.T) {
	for name, c := range map[string]struct {
		hasStore        bool
		unused          localdata.Source
		turnOn, migrate bool
	}{
		"the store was turned off":     {false, localdata.Source{Store: "jobs.db"}, true, false},
		"the broker has changed too":   {false, localdata.Source{Broker: "old", Store: "jobs.db"}, true, true},
		"there has never been a store": {false, localdata.Source{Broker: "old"}, false, true},
		"the store has changed":        {true, localdata.Source{Store: "jobs.db"}, false, true},
	} {
		got := remedyForDir("old", c.unused, c.hasStore)
		if strings.Contains(got, "`store: true`") != c.turnOn || strings.Contains(got, "migrate old") != c.migrate {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
