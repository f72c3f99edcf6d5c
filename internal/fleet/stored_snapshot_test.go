package fleet

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

// restoreCrashedFleet gives the broker what a killed instance has left in the leader's queue, and sets the
// clock to a minute later. make.sh beside the file describes it.
func (r *rig) restoreCrashedFleet(t *testing.T) {
	t.Helper()
	r.session.Apply(r.Context(), Topology())
	for line := range bytes.Lines(must(os.ReadFile(testenv.File(t, "test/surface/stored/crash/leader.jsonl")))) {
		var m struct {
			Type string
			Body json.RawMessage
		}
		if err := json.Unmarshal(line, &m); err != nil {
			t.Fatal(err)
		}
		if m.Type == kindState {
			r.skew.Store(int64(time.Until(must(readState(m.Body)).Since.Add(time.Minute))))
		}
		broker.PublishAndWait(r.Context(), r.session, message(m.Type, keyLeader, m.Body))
	}
}

// The snapshot assigns all permits to the placeholder member. Only its update says that the quota was used.
func TestALeaderContinuesFromAStoredSnapshotWithThePlaceholder(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.restoreCrashedFleet(t)
		n := r.start("web")
		n.holder.Define(map[string]throttle.Limit{"api": {Rate: 3.0 / 3600, Burst: 3}, "quota": {Rate: 1.0 / 3600, Burst: 1}})
		unused := n.holder.Open("unused", "api", func() {})
		used := n.holder.Open("used", "quota", func() {})
		r.pass(time.Second)
		_, isMember := r.newest().Members[placeholderID]
		r.want("the placeholder is a member", isMember, false)
		r.want("a task of the unused throttle starts", r.runTask(unused, ""), true)
		r.pass(time.Minute)
		r.want("a task of the used quota starts", r.runTask(used, ""), false)
	})
}

func TestAStoredDisabledScheduleKeepsItsTimesAndRunsOnlyOnceItIsEnabled(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.restoreCrashedFleet(t)
		n := r.start("web")
		r.pass(5 * time.Second)
		stored := must(readSchedule(r.newest().Schedules["tick"].Def))
		r.want("the stored schedule", stored.Schedule, task.Schedule{Name: "tick", Task: "idle", Queue: "unused", Every: time.Second, Disabled: true})
		r.want("its last run", r.newest().Progress["tick"].Last, time.Time{})

		r.pass(time.Minute) // until the crashed instance has left the fleet
		n.reload(every(time.Second, ""))
		r.pass(3 * time.Second)
		r.want("runs, without those of the time in which it was disabled", len(r.fired()), 3)
	})
}
