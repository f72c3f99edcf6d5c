package fleet

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/task"
)

// releasedState returns a state that the program of commit 5559a8d has stored.
func releasedState() []byte {
	return encode(json.RawMessage(must(os.ReadFile("testdata/state-5559a8d.json"))))
}

func TestEachFieldOfAReleasedStateIsRead(t *testing.T) {
	if got, want := encode(must(readState(releasedState()))), releasedState(); string(got) != string(want) {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestALeaderContinuesFromAReleasedState(t *testing.T) {
	inBubble(t, func(r *rig) {
		stored := must(readState(releasedState()))
		r.skew.Store(int64(time.Until(stored.Progress["tick"].Done.Add(2 * time.Second))))
		r.session.Apply(r.Context(), Topology())
		broker.PublishAndWait(r.Context(), r.session, message(kindState, keyLeader, releasedState()))
		nightly := task.Schedule{Name: "nightly", Task: "tick", Queue: "work", Cron: "30 2 * * *", Timezone: "Europe/Berlin"}
		gate := r.openGates(throttle.Limit{Rate: 3.0 / 3600, Burst: 3}, 1, every(time.Second, "1"), nightly)[0]
		r.want("the runs after the stored one", r.times(), "02:44:25 02:44:26 02:44:27")
		r.want("pauses and cancelled tasks", *r.nodes[0].kept.Load(), stored.Kept)
		r.want("the pause of a schedule", r.newest().Progress["nightly"].Pause, stored.Progress["nightly"].Pause)
		r.want("definitions of tick", r.newest().Schedules["tick"].Met, stored.Schedules["tick"].Met)
		r.want("definitions of api", r.newest().Throttles["api"].Met, stored.Throttles["api"].Met)
		r.pass(time.Minute)
		r.want("a task starts although the quota may be used up", r.runTask(gate, ""), false)
	})
}
