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
