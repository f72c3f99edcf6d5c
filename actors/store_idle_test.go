package actors

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

// How often an instance looks for due jobs, and counts the suspended ones.
const (
	resumeInterval = 250 * time.Millisecond
	countInterval  = 2 * time.Second
)

// idleFor is long enough for each timer to have fired several times. It ends just after all of them.
const idleFor = 20*time.Second + time.Millisecond

// withIdlePool is withSteps with a task that waits for a signal.
func withIdlePool(t *testing.T, test func(*stepsRig)) {
	tasks := map[string]task.HandlerFunc{"approve": func(ctx context.Context, _ *task.Message) error {
		_, err := task.WaitFor[bool](ctx, "approval", time.Hour)
		return err
	}}
	withSteps(t, jobstore.Options{}, tasks, test)
}

func TestIdleInstanceResumesAJobThatAnotherProgramSignals(t *testing.T) {
	withIdlePool(t, func(r *stepsRig) {
		other, err := jobstore.Open(r.t.Context(), r.db, jobstore.Options{})
		r.check(err)
		ctx, cancel := context.WithCancel(r.t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer cancel()
		writer.Go(func() { other.Run(ctx) })
		r.send("a", "approve")
		wait(idleFor)
		r.want("waiting jobs", r.records.Suspended()["work"].Signal, 1)

		_, err = other.Signal(r.t.Context(), "a", "approval", []byte("true"))
		r.check(err)
		wait(resumeInterval + 10*time.Millisecond)
		r.want("state", r.get("a").State, jobstore.Done)
		wait(countInterval)
		r.want("waiting jobs", r.records.Suspended()["work"].Signal, 0)
	})
}

func TestIdleInstanceNoticesChangesOfTheSchemaWithinASecond(t *testing.T) {
	withIdlePool(t, func(r *stepsRig) {
		wait(idleFor)
		change := func(statement string) {
			r.exec(statement)
			wait(time.Second)
		}
		change("UPDATE magne_meta SET version = version + 1")
		r.want("held with a newer schema", r.system.records.hold.Load() != nil, true)
		change("UPDATE magne_meta SET version = version - 1")
		r.want("held afterwards", r.system.records.hold.Load() != nil, false)
		change("UPDATE magne_meta SET id = 'other'")
		r.want("id", r.records.ID(), "other")
		change("DROP TABLE magne_key")
		r.want("recreated tables", r.rows("sqlite_schema WHERE name = 'magne_key'"), 1)
	})
}

func TestOutageBetweenTwoChecksStopsThePoolsImmediately(t *testing.T) {
	withIdlePool(t, func(r *stepsRig) {
		wait(idleFor)
		r.exec("ALTER TABLE magne_job RENAME TO moved")
		observed := []jobrecord.Observation{{ID: "a", State: string(jobstore.Done), At: time.Now()}}
		r.want("the write has failed", r.records.Observe(r.t.Context(), observed) != nil, true)
		synctest.Wait()
		r.want("held", r.system.records.hold.Load() != nil, true)
	})
}

func TestFirstRecordOnlyPoolStartsTheObserver(t *testing.T) {
	withIdlePool(t, func(r *stepsRig) {
		wait(idleFor)
		r.want("the observer runs", chans.IsClosed(r.system.records.observer.needed), false)
		mux := handlers(map[string]task.HandlerFunc{"block": func(ctx context.Context, _ *task.Message) error {
			<-ctx.Done()
			return ctx.Err()
		}})
		r.check(r.system.AddPool(r.t.Context(), withQueue(Pool{Name: "late", Queue: broker.Queue{Name: "late", Dead: &broker.Queue{Name: "dead"}}, RecordOnly: true, Mux: mux})))
		p := broker.Publication{Body: []byte(`{"task":"block","actor_name":"block"}`)}
		p.MessageID = "a"
		r.broker.Put("late", p)
		wait(observeEvery)
		r.want("state", r.get("a").State, jobstore.Running)

		wait(idleFor)
		_, err := r.records.Cancel(r.t.Context(), "a")
		r.check(err)
		wait(revokeEvery + observeEvery)
		r.want("state", r.get("a").State, jobstore.Cancelled)
	})
}

func TestIdleInstanceNoticesANewMemberImmediately(t *testing.T) {
	withBacklog(t, task.Policy{}, 0, func(r *backlogRig) {
		r.start()
		first := r.system.records
		wait(idleFor)
		r.start()
		wait(storeCheckEvery)
		r.want("the store is shared", first.fleetState.Load().HasPeers, true)
	})
}

func TestShutdownEndsWaitingRequestsImmediately(t *testing.T) {
	withIdlePool(t, func(r *stepsRig) {
		wait(idleFor)
		r.broker.Put(jobstore.Queue, broker.Publication{Body: []byte(`{"task":"` + jobstore.TaskWait + `","args":["a"]}`)})
		wait(10 * time.Millisecond)
		r.want("waiting requests", r.system.pools.requestPool().inFlight(), 1)
		r.stop()
		wait(storeCheckEvery)
		r.want("unsettled requests", r.broker.Unsettled(), 0)
	})
}
