package fleet

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/task"
)

func TestAnEntryOverridesOnlyItsOwnKeys(t *testing.T) {
	code := task.Schedule{
		Name: "note", Task: "write", Cron: "@daily", Timezone: "Asia/Tokyo", Jitter: time.Hour, Priority: 2,
		Args: json.RawMessage(`["trial"]`), Disabled: true,
	}
	for name, c := range map[string]struct {
		entry  task.Schedule
		change func(*task.Schedule)
	}{
		"cron": {task.Schedule{Task: "note", Cron: "0 4 * * *", Overrides: []string{"cron"}}, func(s *task.Schedule) { s.Cron = "0 4 * * *" }},
		"every": {task.Schedule{Every: time.Minute, Overrides: []string{"every"}}, func(s *task.Schedule) {
			s.Cron, s.Timezone, s.Every, s.Jitter = "", "", time.Minute, time.Minute
		}},
		"zero values": {task.Schedule{Args: json.RawMessage(`[]`), Overrides: []string{"args", "priority", "enabled"}}, func(s *task.Schedule) {
			s.Args, s.Priority, s.Disabled = json.RawMessage(`[]`), 0, false
		}},
		"a Go program's schedule": {task.Schedule{Task: "note", Cron: "@hourly"}, func(s *task.Schedule) { *s = task.Schedule{Task: "note", Cron: "@hourly"} }},
	} {
		want := code
		c.change(&want)
		if diff := cmp.Diff(want, Override(code, c.entry)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
