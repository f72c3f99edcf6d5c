package store

import (
	"testing"
	"testing/synctest"
	"time"
)

// simulateSweeps returns the duration of the last of 100 sweeps, and the highest effort. At the lowest effort, the
// first sweep takes backlog, and the records that expire in a second take load seconds to delete.
func simulateSweeps(backlog time.Duration, load float64) (last time.Duration, highest int32) {
	var effort int32
	for range 100 {
		took := backlog >> effort
		effort = nextEffort(effort, last, took)
		highest = max(highest, effort)
		last = took
		backlog = min(time.Duration(load*float64(max(took, busyInterval))), 1000*time.Hour)
	}
	return last, highest
}

func TestSweepsThatFallBehindCatchUp(t *testing.T) {
	for _, load := range []float64{1.1, 3, 10} {
		if last, _ := simulateSweeps(time.Second, load); last > 2*busyInterval {
			t.Errorf("load %v: the last sweep takes %v", load, last)
		}
	}
}

func TestShrinkingBacklogDoesNotRaiseTheEffort(t *testing.T) {
	if _, highest := simulateSweeps(time.Hour, 0.7); highest != 0 {
		t.Errorf("the effort rose to %d", highest)
	}
}

func TestEffortFallsWhenSweepsAreShort(t *testing.T) {
	if got := nextEffort(2, time.Second, time.Millisecond); got != 1 {
		t.Errorf("got %d, want 1", got)
	}
}

func TestIdleSweepsSlowDownOnlyIfRecordsAreKeptLong(t *testing.T) {
	for keep, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Minute: 6 * time.Second, time.Hour: time.Minute} {
		s := &Store{options: Options{Keep: keep, KeepFailed: time.Hour}}
		var wait time.Duration
		for range 10 {
			wait = s.idleInterval(wait)
		}
		if wait != want {
			t.Errorf("keep %v: got %v, want %v", keep, wait, want)
		}
	}
}

func TestCheckpointsRunOnlyWhileRecordsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := checkpoints{due: make(chan struct{}, 10)}
		c.noteSweep(checkpointEvery / 2)
		for range 2 {
			for range 3 * checkpointEvery / 2 {
				c.noteCommit()
			}
			if len(c.due) != 2 {
				t.Errorf("got %d checkpoints, want 2", len(c.due))
			}
			<-time.After(time.Minute)
		}
	})
}
