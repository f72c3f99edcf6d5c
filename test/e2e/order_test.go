package e2e_test

import (
	"net/http"
	"strconv"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// TestOneWorkerKeepsTheOrder pauses and restarts a pool while short jobs run, so that acks and
// deliveries are in transit on a quorum queue.
func TestOneWorkerKeepsTheOrder(t *testing.T) {
	r, queue := instance.Begin(t)
	e := instance.NewEndpoint(t)
	var (
		mu   sync.Mutex
		last = -1
	)
	e.Answer = func(_ http.ResponseWriter, r *instance.Request) {
		mu.Lock()
		defer mu.Unlock()
		n, _ := strconv.Atoi(r.Key())
		if n < last {
			t.Errorf("job %d ran after job %d", n, last)
		}
		last = n
	}
	setup := instance.Setup{URL: r.URL, Pools: instance.Hook(queue, e.URL, "workers: 1\nwatermarks: {high: 8, low: 7}")}
	a := instance.Start(t, setup)
	a.Look(0, "pause", "p")
	const jobs = 200 // for each round
	rounds := *limitRounds / 2
	instance.PublishNumbers(t, a, "hook", 0, rounds*jobs)
	a.Look(0, "resume", "p")
	for round := range rounds {
		e.HasDone(t, min(len(e.DoneRuns())+20, rounds*jobs))
		if round%3 == 2 {
			a.Stop()
			a.Again(t, setup)
			a.Listening()
		} else {
			a.Look(0, "pause", "p")
			a.Look(0, "resume", "p")
		}
	}
	e.HasDone(t, rounds*jobs)
}
