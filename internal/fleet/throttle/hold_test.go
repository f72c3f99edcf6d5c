package throttle

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHoldStopsAllMembersUntilItsEnd(t *testing.T) {
	for _, l := range []Limit{{Running: 2}, {Rate: 100, Burst: 10}, perHour(1000)} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(l, "a", "b")
			c.gates["a"].Hold("any key, since the limit has none", 20*time.Second)
			if ok, again := c.gates["a"].Enter("", 1); ok || again != 20*time.Second {
				t.Errorf("%v: got %t and %v before the leader knows the hold, want a refusal for 20s", l, ok, again)
			}
			c.sync()
			c.gates["b"].Hold("", time.Second) // does not shorten it
			c.stop("a")
			c.join("c")
			c.pass(19 * time.Second)
			c.expect(t, "b", 0, 0)
			c.expect(t, "c", 0, 0)
			c.pass(time.Second)
			if got := c.start("c", 2); got != 2 {
				t.Errorf("%v: got %d starts after the hold, want 2", l, got)
			}
		})
	}
}

func TestTheLongestOfSimultaneousHoldsApplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(Limit{Running: 2}, "a", "b")
		c.gates["a"].Hold("", 5*time.Second)
		c.gates["b"].Hold("", 1000*time.Hour)
		c.sync()
		if _, again := c.gates["a"].Enter("", 1); again != MaxHold {
			t.Errorf("got a hold of %v, want %v", again, MaxHold)
		}
	})
}

func TestAHoldLeavesOtherKeysAloneAndIsExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(Limit{Running: 2, Per: "arg:0"}, "a", "b")
		c.gates["a"].Hold("closed", 70*time.Second)
		c.sync()
		b := c.gates["b"]
		if got := c.start("b", 3); got != 3 {
			t.Errorf("got %d starts of another key, want 3", got)
		}
		if byKey, exhausted := b.Refused("closed"); !byKey || !exhausted {
			t.Errorf("got %t and %t, want that only this key waits, until a known time", byKey, exhausted)
		}
		const want = "1 key is held until 2000-01-01T00:01:10Z"
		if problem, long := b.Inspect().Problem, b.Delay().Hold; !strings.HasSuffix(problem, want) || long != problem {
			t.Errorf("got %q and %q, want both to end with %q", problem, long, want)
		}
		c.pass(15 * time.Second)
		if d := b.Delay(); d.Hold != "" || time.Until(d.NextStart) != 55*time.Second {
			t.Errorf("got %+v, want no long hold, and the next start in 55s", d)
		}
	})
}

func TestAHoldAppliesToItsMemberBeforeTheLeaderHasStoredIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(Limit{Running: 2}, "a")
		a := c.gates["a"]
		a.Hold("", time.Minute)
		a.holder.Heard(a.holder.limits, c.table)
		if ok, _ := a.Enter("", 1); ok {
			t.Error("got a start, want none")
		}
	})
}

func TestAResetEndsHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(perHour(10), "a")
		a := c.gates["a"]
		a.Hold("", time.Hour)
		c.sync()
		if used := c.table.UsedQuotas(a.holder.limits, time.Now()); len(used) != 0 {
			t.Errorf("got the used quotas %+v, want a hold not to count as starts", used)
		}
		a.holder.Reset("api")
		c.sync() // the leader still has the hold
		if starts := c.table.Reset("api"); starts != 0 || a.CancelledHolds() != 0 {
			t.Errorf("got %d forgotten starts and %d cancelled holds, want none", starts, a.CancelledHolds())
		}
		c.sync()
		c.expect(t, "a", 10, 10)
		if got := a.CancelledHolds(); got != 1 {
			t.Errorf("got %d cancelled holds, want 1", got)
		}
	})
}

func TestHoldsAreBoundedAndForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(Limit{Running: 1, Per: "arg:0"}, "a")
		a := c.gates["a"]
		for i := range MaxKeys + 10 {
			a.Hold(strconv.Itoa(i), time.Second)
		}
		c.sync()
		if got := len(c.table.Grants); got != MaxKeys {
			t.Errorf("got %d grants, want %d", got, MaxKeys)
		}
		c.pass(time.Second)
		if n := len(c.table.Grants) + len(a.holder.holds) + len(a.holder.unsentHolds); n != 0 || a.CancelledHolds() != 0 {
			t.Errorf("got %d entries and %d cancelled holds after their end, want none", n, a.CancelledHolds())
		}
	})
}
