package credit_test

import (
	"testing"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
)

// Two pools share four workers. If only one pool has jobs, it gets all four, and the idle pool keeps its
// minimum. If both have jobs, each gets two and keeps them.
func TestSizeGroups(t *testing.T) {
	s, sizes := new(credit.SizeGroups), map[string]int{"a": 1, "b": 1}
	settle := func(pool string, waiting bool) {
		c := credit.Claim{Group: "both", Workers: sizes[pool], Next: sizes[pool], Min: 1, Max: 4, Idle: !waiting, Waiting: waiting}
		if waiting && c.Next < c.Max {
			c.Next++
		}
		sizes[pool] = s.Settle(pool, c)
	}
	for _, step := range []struct {
		waitA, waitB bool
		a, b         int
	}{
		{false, false, 1, 1},
		{true, false, 4, 1},
		{true, true, 2, 2},
		{false, true, 1, 4},
		{false, false, 1, 4}, // a pool gives its idle ones back by itself
	} {
		changes := 0
		for range 100 {
			before := sizes["a"]
			settle("a", step.waitA)
			settle("b", step.waitB)
			if sizes["a"] != before {
				changes++
			}
			if sizes["a"]+sizes["b"] > 5 {
				t.Fatalf("%+v: %v workers", step, sizes)
			}
		}
		if sizes["a"] != step.a || sizes["b"] != step.b || changes > 3 {
			t.Errorf("%+v: %v workers after %d changes", step, sizes, changes)
		}
	}
	s.Leave("b")
	settle("a", true)
	if sizes["a"] != 2 {
		t.Errorf("%d workers of a after b has left, want 2", sizes["a"])
	}
}

func TestJobsOfASurplusWorkerCountTowardsTheMaximum(t *testing.T) {
	s := new(credit.SizeGroups)
	long := credit.Claim{Group: "both", Workers: 4, Next: 4, Finishing: 1, Min: 1, Max: 6}
	short := credit.Claim{Group: "both", Workers: 1, Next: 2, Min: 1, Max: 6, Waiting: true}
	for range 2 {
		if got := s.Settle("long", long); got != 4 {
			t.Errorf("got %d workers, want 4 until the surplus one has finished", got)
		}
		if got := s.Settle("short", short); got != 1 {
			t.Errorf("got %d workers beside 5 busy ones, want 1", got)
		}
	}
	long.Finishing = 0
	s.Settle("long", long)
	if got := s.Settle("short", short); got != 2 {
		t.Errorf("got %d workers beside 4 busy ones, want 2", got)
	}
}

func TestPoolThatHasShrunkToItsMinimumCountsWhileItIsBusy(t *testing.T) {
	s := new(credit.SizeGroups)
	s.Settle("long", credit.Claim{Group: "both", Workers: 2, Next: 1, Min: 1, Max: 6})
	for i, step := range []struct {
		busy bool
		want int
	}{{true, 5}, {true, 5}, {false, 6}, {true, 6}} {
		s.Settle("long", credit.Claim{Group: "both", Workers: 1, Next: 1, Min: 1, Max: 6, Busy: step.busy})
		if got := s.Settle("short", credit.Claim{Group: "both", Workers: 5, Next: 6, Min: 1, Max: 6, Waiting: true}); got != step.want {
			t.Errorf("step %d: got %d workers, want %d", i, got, step.want)
		}
	}
}
