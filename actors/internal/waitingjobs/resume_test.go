package waitingjobs

import (
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func TestResumerDeletesOnlyTheJobsThatTheBrokerHasConfirmed(t *testing.T) {
	withFake(t, func(f *fake) {
		f.with(func(s *state) { s.refusals = map[string]error{"work": errors.New("the queue is full")} })
		f.add("sleep", "work", "a")
		f.wantWarning(overdueAfter-time.Second, "")
		f.wantWarning(10*time.Second, "the queue is full")
		if f.resumer.CaughtUp() {
			t.Error("a burst may end although a job is due")
		}
		f.with(func(s *state) { s.refusals = nil })
		f.wantPublished(2*time.Second, "a")
		f.wantWarning(2*countEvery, "")
		if !f.resumer.CaughtUp() {
			t.Error("a burst may not end although no job is due")
		}
	})
}

func TestDamagedMessageDelaysNoOtherJob(t *testing.T) {
	withFake(t, func(f *fake) {
		f.addMessage("sleep", "work", "a", []byte("damaged"))
		f.add("sleep", "work", "b")
		f.wantPublished(time.Second, "b")
		f.wantWarning(time.Minute, `the stored message of the job "a" is damaged`)
	})
}

func TestInstanceThatCannotResumeLeavesTheJobsToOthers(t *testing.T) {
	for name, obstacle := range map[string]func(*state){
		"it shuts down":           func(s *state) { s.draining = true },
		"its store is not usable": func(s *state) { s.unusable = true },
		"it has no connection":    func(s *state) { s.offline = errors.New("no connection") },
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, func(f *fake) {
				f.with(obstacle)
				f.add("sleep", "work", "a")
				f.wantPublished(time.Minute, "")
				f.with(func(s *state) { *s = state{due: s.due, pools: s.pools} })
				f.wantPublished(time.Second, "a")
			})
		})
	}
}

func TestWokenJobsRaiseAWarningOnlyInAQueueWithoutConsumers(t *testing.T) {
	for consumers, want := range []string{"The queue old has no consumer", ""} {
		withFake(t, func(f *fake) {
			f.with(func(s *state) {
				s.consumers = consumers
				s.woken = map[string]jobrecord.Woken{"old": {Count: 1, ID: "a"}, "work": {Count: 1, ID: "b"}}
			})
			f.add("sleep", "old", "a")
			f.wantWarning(overdueAfter-time.Second, "")
			f.wantWarning(10*time.Second, want)
			f.with(func(s *state) { s.pools = append(s.pools, "old") })
			f.wantWarning(2*countEvery, "")
		})
	}
}

func TestBacklogReturnsToItsQueueOnlyAfterAMinuteWithoutAPool(t *testing.T) {
	withFake(t, func(f *fake) {
		f.with(func(s *state) {
			s.backlogs = map[string]map[string]int64{"work": {"limit": 1}, "old": {"limit": 1}, "full": {"limit": 1}}
			s.refusals = map[string]error{"full": errors.New("the queue is full")}
		})
		f.add(jobrecord.KindBacklog, "work", "a")
		f.add(jobrecord.KindBacklog, "old", "b")
		f.add(jobrecord.KindBacklog, "full", "c")
		f.start(NewCounter(f, func() []Pool { return nil }, f.resumer).Run)
		f.wantPublished(abandonedAfter-time.Second, "")
		f.wantPublished(5*time.Second, "b")
		f.wantWarning(0, "they cannot return to it: the queue is full")
	})
}

func TestCountingBecomesRarerWithMoreSuspendedJobs(t *testing.T) {
	for jobs, want := range map[int64]time.Duration{0: countEvery, 20_000: 10 * time.Second, 10_000_000: countAtLeastEvery} {
		if got := countPause(map[string]jobstore.SuspendedJobs{"a": {Sleep: jobs / 2}, "b": {Signal: jobs / 2}}); got != want {
			t.Errorf("%d jobs: got %v, want %v", jobs, got, want)
		}
	}
}

func TestJobIsNotStuckWhileTheOldestDueJobChanges(t *testing.T) {
	began := time.Now()
	later := began.Add(time.Minute)
	due := func(at time.Time) jobstore.SuspendedJobs {
		return jobstore.SuspendedJobs{Oldest: at, Overdue: time.Hour}
	}
	stuck := stillDue(nil, map[string]jobstore.SuspendedJobs{"stuck": due(began), "moving": due(began), "ended": due(began)}, began)
	stuck = stillDue(stuck, map[string]jobstore.SuspendedJobs{"stuck": due(began), "moving": due(later), "ended": {}}, later)
	if want := (map[string]stuckJob{"stuck": {began, began}, "moving": {later, later}}); !maps.Equal(stuck, want) {
		t.Errorf("got %v, want %v", stuck, want)
	}
}
