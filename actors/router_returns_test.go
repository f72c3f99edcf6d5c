package actors

import (
	"cmp"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// returnOutcome is what becomes of the jobs that keep returning to their queue.
type returnOutcome string

const (
	// No job is a dead letter or waits while a slot is free, and no process runs a job twice.
	allJobsRun        returnOutcome = "all jobs run"
	poisonIsDead      returnOutcome = "only the poison message is a dead letter"
	crashesContinue   returnOutcome = "the crashes continue, and no job is lost"
	healthyAreSuspect returnOutcome = "healthy jobs wait as suspects or are dead letters"
)

// TestEveryWayInWhichAMessageReturns specifies the rule for poison messages. Each row runs with and
// without a lasting directory, on both queue types, and with one and five instances.
func TestEveryWayInWhichAMessageReturns(t *testing.T) {
	for _, row := range []struct {
		cause string
		run   func(*returnRig) returnOutcome
		limit int32 // the delivery limit of the quorum queue; default 100
		want  returnOutcome
		// These replace want if each restart loses the directory, so that only the queue has evidence.
		classicOnly, quorumOnly returnOutcome
	}{
		// A classic queue shows no difference between a crash and a deployment. Healthy jobs are favoured.
		{cause: "a crash by this job", run: crashesBeside(0), want: poisonIsDead, classicOnly: crashesContinue},
		{cause: "a crash by a neighbour", run: crashesBeside(3), want: poisonIsDead, classicOnly: crashesContinue},
		{cause: "a crash, with a low delivery limit", run: crashesBeside(3), limit: 10, want: poisonIsDead, classicOnly: crashesContinue},
		{cause: "a graceful stop", run: repeatedly((*returnRig).stopGracefully), want: allJobsRun},
		// A quorum queue shows no difference between a kill and a crash. Ending a crash loop is favoured.
		{cause: "a kill during a stop", run: repeatedly((*returnRig).killDuringStop), want: allJobsRun, quorumOnly: healthyAreSuspect},
		{cause: "a kill, with a low delivery limit", run: repeatedly((*returnRig).killDuringStop), limit: 10, want: allJobsRun, quorumOnly: healthyAreSuspect},
		{cause: "a pause", run: pausesBeforeADeployment, want: allJobsRun},
		{cause: "a lost connection", run: repeatedly((*returnRig).cutConnection), want: allJobsRun},
		{cause: "a broker restart", run: restartsTheBroker, want: allJobsRun},
		{cause: "a consumer timeout", run: outlastsTheTimeout(returnTimeout * 3 / 2), want: allJobsRun},
		{cause: "many consumer timeouts in one run", run: outlastsTheTimeout(returnRounds * returnTimeout), want: allJobsRun},
	} {
		for _, setup := range returnSetups(cmp.Or(row.limit, 100)) {
			want := row.want
			switch {
			case setup.lasting:
			case setup.queueType == "quorum":
				want = cmp.Or(row.quorumOnly, want)
			default:
				want = cmp.Or(row.classicOnly, want)
			}
			if row.limit != 0 && setup.queueType == "classic" {
				continue // it has no delivery limit
			}
			t.Run(fmt.Sprintf("%s/%s,lasting=%t,instances=%d", row.cause, setup.queueType, setup.lasting, setup.size), func(t *testing.T) {
				if setup.size > 1 {
					testenv.Slow(t)
				}
				synctest.Test(t, func(t *testing.T) {
					if got := row.run(newReturnRig(t, setup)); got != want {
						t.Errorf("got %q, want %q", got, want)
					}
				})
			})
		}
	}
}

func returnSetups(limit int32) (all []returnSetup) {
	for _, queueType := range []string{"classic", "quorum"} {
		for _, lasting := range []bool{true, false} {
			for _, size := range []int{1, 5} {
				all = append(all, returnSetup{queueType, limit, lasting, size})
			}
		}
	}
	return all
}

// crashesBeside sends a poison message and that many healthy jobs, and restarts each instance that crashes.
func crashesBeside(neighbours int) func(*returnRig) returnOutcome {
	return func(r *returnRig) returnOutcome {
		r.start()
		r.send("poison", 1, 100*time.Millisecond)
		r.send("healthy", neighbours, 3*time.Second)
		for range r.mostCrashes() + 1 {
			select {
			case in := <-r.crashed:
				r.replace(in)
			case <-time.After(time.Minute):
				return r.outcome()
			}
		}
		if got := r.finish(); got != allJobsRun {
			return got
		}
		return crashesContinue
	}
}

// mostCrashes returns the number of crashes within which the manual promises the dead letter.
func (s returnSetup) mostCrashes() int {
	switch {
	case s.lasting:
		return 5 + 4*(s.size-1)
	case s.size == 1:
		return 9
	default:
		return 9 + 12 + 5
	}
}

// repeatedly sends long jobs, and keeps interrupting an instance that holds some.
func repeatedly(interrupt func(*returnRig, *returnInstance)) func(*returnRig) returnOutcome {
	return func(r *returnRig) returnOutcome {
		r.start()
		r.send("healthy", returnSlots, time.Hour)
		rounds := returnRounds
		if r.queueType == "classic" {
			rounds = deadLetterAfter + 2 // only the crash log counts, and fewer restarts save time
		}
		for range rounds {
			interrupt(r, r.target())
			wait(returnSettles)
		}
		return r.finish()
	}
}

func restartsTheBroker(r *returnRig) returnOutcome {
	r.options.Dir = r.t.TempDir()
	r.options.Fsync = time.Hour
	return repeatedly((*returnRig).restartBroker)(r)
}

// pausesBeforeADeployment returns prefetched jobs. The next process knows nothing about those pauses.
func pausesBeforeADeployment(r *returnRig) returnOutcome {
	r.start()
	r.send("healthy", returnSlots*r.size, returnRounds*time.Second+time.Second/2)
	r.send("prefetched", returnSlots, time.Hour)
	for range returnRounds {
		in := r.busiest()
		r.check(in.system.Pause(r.t.Context(), "work"))
		wait(time.Second / 2)
		r.check(in.system.Resume(r.t.Context(), "work"))
		wait(time.Second / 2)
	}
	wait(time.Second)
	r.stopGracefully(r.busiest())
	wait(returnSettles)
	return r.finish()
}

func outlastsTheTimeout(takes time.Duration) func(*returnRig) returnOutcome {
	return func(r *returnRig) returnOutcome {
		r.options.ConsumerTimeout = returnTimeout
		r.start()
		r.send("healthy", 1, takes)
		wait(2*takes + 10*returnTimeout)
		return r.outcome()
	}
}
