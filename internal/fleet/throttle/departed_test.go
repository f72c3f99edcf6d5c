package throttle

import (
	"encoding/json"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// cluster is a leader and members whose messages arrive immediately.
type cluster struct {
	limit Limit
	table Table
	gates map[string]*Gate
	byes  map[string]LatestReport
}

func newCluster(l Limit, members ...string) *cluster {
	c := &cluster{limit: l, gates: map[string]*Gate{}, byes: map[string]LatestReport{}}
	for _, id := range members {
		c.join(id)
	}
	return c
}

func (c *cluster) join(id string) {
	h := NewHolder(id, func() {})
	h.Define(map[string]Limit{"api": c.limit})
	c.gates[id] = h.Open("pool", "api", func() {})
	c.sync()
}

func (c *cluster) stop(id string) {
	c.byes[id] = LatestReport{Report: new(c.gates[id].holder.Goodbye()), Bye: true}
	c.crash(id)
}

func (c *cluster) crash(id string) {
	delete(c.gates, id)
	c.sync()
}

// sync exchanges reports and tables until nothing changes.
func (c *cluster) sync() {
	limits := map[string]Limit{"api": c.limit}
	for changed := true; changed; {
		words := c.byes
		c.byes = map[string]LatestReport{}
		for id, g := range c.gates {
			words[id] = LatestReport{Report: new(g.holder.Report())}
		}
		changed = c.table.Allocate(limits, words, time.Now())
		for _, g := range c.gates {
			g.holder.Heard(limits, c.table)
		}
	}
}

func (c *cluster) pass(d time.Duration) {
	<-time.After(d)
	c.sync()
}

// start starts up to n short tasks, and returns how many the limit allows.
func (c *cluster) start(id string, n int) (started int) {
	for g := c.gates[id]; started < n; started++ {
		ok, _ := g.Enter("", 1)
		if !ok {
			c.sync()
			if ok, _ = g.Enter("", 1); !ok {
				break
			}
		}
		g.Leave("")
	}
	return started
}

func (c *cluster) expect(t *testing.T, id string, least, most int) {
	t.Helper()
	if got := c.start(id, most+1); got < least || got > most {
		t.Errorf("got %d starts, want %d to %d", got, least, most)
	}
}

func perHour(n int) Limit { return Limit{Rate: float64(n) / 3600, Burst: n} }

func TestACrashCostsLittleMoreThanWasUsed(t *testing.T) {
	for used, lost := range map[int]int{0: 0, 300: 20} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(perHour(1000), "a")
			c.start("a", used)
			c.pass(time.Second)
			c.crash("a")
			c.join("b")
			c.expect(t, "b", 1000-used-lost, 1000-used)
		})
	}
}

func TestUnusedPermitsOfAQuotaAreReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(perHour(1000), "a")
		c.expect(t, "a", 1000, 1000)
		c.pass(time.Hour)
		c.crash("a")
		c.join("b")
		c.expect(t, "b", 1000, 1000)
	})
}

func TestOldStartsCountByTheLimitInForce(t *testing.T) {
	for name, end := range map[string]func(*cluster, string){"stop": (*cluster).stop, "crash": (*cluster).crash} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(perHour(20), "a")
				c.expect(t, "a", 20, 20)
				end(c, "a")
				c.limit = Limit{Rate: 20.0 / 7200, Burst: 20} // lowered
				c.join("b")
				c.pass(90 * time.Minute)
				c.expect(t, "b", 0, 0)
				c.limit = Limit{Rate: 50, Burst: 10} // raised
				c.sync()
				c.expect(t, "b", 10, 10)
			})
		})
	}
}

func TestStartsExpireOnTimeAfterADeployment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(perHour(100), "a")
		c.start("a", 60)
		c.pass(50 * time.Minute)
		c.start("a", 40)
		c.stop("a")
		c.join("b")
		c.pass(10*time.Minute - time.Second)
		c.expect(t, "b", 0, 0)
		c.pass(time.Second)
		c.expect(t, "b", 60, 60)
	})
}

func TestAMemberThatComesBackIsCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(perHour(100), "a", "b")
		c.start("a", 30)
		c.pass(10 * time.Minute)
		c.start("a", 10)
		a := c.gates["a"]
		c.stop("a")
		c.gates["a"] = a
		c.sync()
		c.expect(t, "b", 60, 60)
	})
}

func TestRunningPermitsAreFreedSoonAfterAGracefulShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(Limit{Rate: 100.0 / 3600, Burst: 100, Running: 1}, "a")
		c.gates["a"].Enter("", 1)
		c.sync()
		c.gates["a"].Enter("", 1)
		c.stop("a")
		c.join("b")
		c.expect(t, "b", 0, 0)
		c.pass(rejoin)
		c.expect(t, "b", 99, 99)
	})
}

// A stored table may say only when the permits of a departed member become free.
func TestATableWithoutTheTimesOfStarts(t *testing.T) {
	const stored = `{"round":3,"hands":[{"throttle":"api","pool":"pool","member":"old","may":[0,0],"held":[20,0],"until":"2000-01-01T01:00:00Z"}]}`
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(perHour(20))
		if err := json.Unmarshal([]byte(stored), &c.table); err != nil {
			t.Fatal(err)
		}
		if c.table.Allocate(nil, nil, time.Now()) {
			t.Errorf("got %+v, want a throttle that is not known to stay as it is", c.table)
		}
		c.join("a")
		c.pass(30 * time.Minute)
		c.expect(t, "a", 0, 0)
		c.limit = Limit{Rate: 1, Burst: 20}
		c.sync()
		c.pass(19 * time.Second)
		c.expect(t, "a", 0, 0)
		c.pass(time.Second)
		c.expect(t, "a", 20, 20)
	})
}

func TestResetFreesTheWholeQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(perHour(20), "a", "b")
		c.start("a", 15)
		c.start("b", 5)
		c.stop("a")
		if starts, found := c.gates["b"].holder.Reset("other"); found || starts+c.table.Reset("other") > 0 {
			t.Error("got starts forgotten for another throttle, want none")
		}
		c.expect(t, "b", 0, 0)
		if own, _ := c.gates["b"].holder.Reset("api"); own != 5 || c.table.Reset("api") != 15 {
			t.Errorf("got %d starts of the member forgotten, want 5, and 15 of the departed one", own)
		}
		c.expect(t, "b", 20, 20)
	})
}

func TestNoSeriesOfRestartsExceedsAQuota(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			c, ids := newCluster(perHour(rapid.SampledFrom([]int{3, 20, 100}).Draw(t, "burst")), "a", "b"), []string{"a", "b"}
			var began []time.Time
			for step := range 12 {
				i := rapid.IntRange(0, 1).Draw(t, "member")
				for range c.start(ids[i], rapid.IntRange(0, c.limit.Burst/2+1).Draw(t, "tasks")) {
					if n := len(began) - c.limit.Burst; n >= 0 && time.Since(began[n]) < time.Hour {
						t.Fatalf("got %d starts within %v, want %v", c.limit.Burst+1, time.Since(began[n]), c.limit)
					}
					began = append(began, time.Now())
				}
				if end := rapid.SampledFrom([]func(string){nil, nil, c.stop, c.crash}).Draw(t, "end"); end != nil {
					end(ids[i])
					ids[i] = strconv.Itoa(step)
					c.join(ids[i])
				}
				if rapid.Bool().Draw(t, "the table lacks the times of starts") {
					for h := range c.table.Grants {
						c.table.Grants[h].Last = time.Time{}
					}
				}
				c.pass(time.Duration(rapid.IntRange(0, 25).Draw(t, "minutes")) * time.Minute)
			}
		})
	})
}
