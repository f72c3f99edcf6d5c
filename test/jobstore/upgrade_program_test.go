package jobstore

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task/codec"
)

// storedJobs are the jobs of writeJobs. Each has its result, and then its effects.
var storedJobs = map[string]string{
	"delayed":   `"later" later`,
	"snoozed":   `1 `,
	"retrying":  `2 `,
	"restarted": `"ann-waits" ann-waits:1 ann-waits:2 ann-waits:3`,
	"gathered":  `[100] resize:100`,
	"chain":     `"second" resize:200`,
	"dead":      `"ann" ann`,
	"dead-late": `"bob" bob:1 bob:2 bob:3`,
	// The previous release has continued these two in their second round, with the arguments of their first.
	"edited":    `"ann-waits" typo:1 typo:2 ann-waits:2 ann-waits:3`,
	"corrected": `"ann-waits" typo:1 typo:2 ann-waits:2 ann-waits:3`,
	// And this one with the members of its first arguments.
	"regathered": `[100] resize:100`,
}

// TestDataOfThePreviousReleaseGivesTheSameResults lets each release finish the jobs in a copy of one data directory.
func TestDataOfThePreviousReleaseGivesTheSameResults(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := instance.Release(t)
	previous := newRounds(t, filepath.Join(dir, "magne-actors"), filepath.Join(dir, "sdk"), "")
	previous.start()
	previous.writeJobs()
	previous.Stop()

	current := newRounds(t, instance.Program(t), testenv.File(t, "sdk"), "")
	cp := exec.CommandContext(t.Context(), "cp", "-Rp", previous.Data(), filepath.Join(previous.Dir, "effects"), current.Dir)
	if out, err := cp.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, r := range map[string]*rounds{"the previous release": previous, "this version": current} {
		r.start()
		if diff := cmp.Diff(storedJobs, r.finishJobs()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		r.Stop()
	}
}

func (r *rounds) writeJobs() {
	r.setBroken(true)
	r.send("delayed", "--in", "1h", "note", "later")
	r.send("snoozed", "flaky")
	r.send("retrying", "failing")
	r.send("restarted", "billing", "ann-waits")
	r.send("gathered", "thumbnails", "100", "waits")
	r.send("dead", "pay", "ann")
	r.send("dead-late", "billing", "bob")
	r.send("edited", "billing", "typo")
	r.send("corrected", "billing", "typo")
	r.send("regathered", "thumbnails", "100", "typo")
	instance.Dial(r.t, "amqp://guest:guest@"+r.Listen+"/").Publish("work", amqp091.Publishing{
		MessageId: "chain", DeliveryMode: amqp091.Persistent, ContentType: codec.ContentTypeNeeds, Headers: amqp091.Table{codec.HeaderNeeds: codec.NeedsThen},
		Body: []byte(`{"task": "thumbnails", "args": [200, "waits"], "then": [{"task": "note", "args": ["second"]}]}`),
	})
	for _, id := range []string{"dead", "dead-late", "edited", "corrected", "regathered"} {
		r.await(id, store.Failed, refused)
	}
	r.edit("edited", "s/typo/ann-waits/")
	r.send("corrected", "billing", "ann-waits")
	r.send("regathered", "thumbnails", "300", "waits")
	for _, id := range suspendedJobs {
		r.await(id, store.Waiting, "continue")
	}
	r.await("snoozed", store.Waiting, "")
	r.await("retrying", store.Waiting, "the service is down")
}

var suspendedJobs = []string{"restarted", "gathered", "chain", "edited", "corrected", "regathered"}

// finishJobs returns what storedJobs should have.
func (r *rounds) finishJobs() map[string]string {
	r.setBroken(false)
	r.command(0, nil, "delayed", "reschedule", "--all", "--in", "0s", "--yes")
	r.replay("--id", "dead", "--id", "dead-late")
	for _, id := range suspendedJobs {
		r.command(0, nil, "job", "signal", id, "continue", "null")
	}
	ended := map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(storedJobs)) {
		r.await(id, store.Done, "")
		ended[id] = fmt.Sprintf("%s %s", must(jobsOf(r.App).Get(r.t.Context(), id))(r.t).Result, r.effects(id))
	}
	return ended
}
