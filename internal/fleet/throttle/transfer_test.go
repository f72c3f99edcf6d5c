package throttle

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAUsedQuotaMovesToAnotherFleet(t *testing.T) {
	for name, end := range map[string]func(*cluster){
		"after a graceful shutdown": func(c *cluster) { c.stop("old") },
		"after a kill":              func(*cluster) {}, // no leader has noticed it
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				old := newCluster(perHour(5), "old")
				old.start("old", 3)
				old.pass(time.Second)
				end(old)
				used := old.table.UsedQuotas(map[string]Limit{"api": perHour(5)}, time.Now())

				c := newCluster(perHour(5), "new")
				if first, again := c.table.AddUsed(used), c.table.AddUsed(used); first != 3 || again != 0 {
					t.Errorf("got %d and then %d added starts, want 3 and 0", first, again)
				}
				c.sync()
				c.expect(t, "new", 2, 2)
				c.pass(time.Hour + time.Minute)
				c.expect(t, "new", 5, 5)
			})
		})
	}
}

func TestALimitWithAShortPeriodDoesNotMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := Limit{Rate: 5, Burst: 5}
		old := newCluster(limit, "old")
		old.start("old", 3)
		if used := old.table.UsedQuotas(map[string]Limit{"api": limit}, time.Now()); len(used) > 0 {
			t.Errorf("got %+v, want nothing", used)
		}
	})
}
