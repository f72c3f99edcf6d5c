package requestfaults

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var (
	sweep     = flag.Bool("sweep", false, "run TestEachRequest")
	showTrace = flag.Bool("trace-cases", false, "log the requests and events of the cases that pass, too")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // saves CPU time, which limits the sweep
	debug.SetMemoryLimit(2 << 30)
	os.Exit(testenv.Main(m).Run())
}

// faultsFor returns the faults for a request that is followed by that many checkpoints, including the last one.
func faultsFor(r seen, checkpoints int, with setup) []fault {
	isStatement := r.kind == read || r.kind == write
	switch {
	case with.twoInstances && (r.kind == read || isStatement && with.rabbitMQ):
		return nil
	case with.twoInstances:
		return []fault{{cutOff: true, checkpoint: 1}}
	case r.kind == read && with.rabbitMQ:
		return nil
	case r.kind == read:
		return []fault{{outage: true}}
	case r.kind == write && with.rabbitMQ: // an outage makes the pools return their jobs, which depends on the broker
		return []fault{{arrives: true, outage: true}}
	}
	all := []fault{{}, {outage: true}}
	if r.kind != ack {
		all = append(all, fault{arrives: true}, fault{arrives: true, outage: true}, fault{requests: 3})
	}
	if r.kind == write && r.name != "INSERT INTO magne_start" { // each copy of that may use up a start
		all = append(all, fault{repeated: true})
	}
	for n := range checkpoints {
		all = append(all, fault{checkpoint: n + 1})
	}
	return all
}

// sitesFor returns how many cases run at the same time. They mostly wait for the instances' timers.
func sitesFor(with setup) int {
	n := 16
	switch {
	case with.spool:
		n = 3
	case with.twoInstances:
		n = 10
	}
	if with.rabbitMQ {
		return n / 3
	}
	return n
}

// pool lends out sites, and starts them when they are first needed.
type pool struct {
	t      *testing.T
	server *testenv.Database

	node  sync.Mutex // the methods of the RabbitMQ node are not safe for concurrent use
	mu    sync.Mutex
	sites map[setup]chan *site // holds nil for a site that has not started
}

func newPool(t *testing.T) *pool {
	t.Helper()
	server := testenv.StartPostgres(t)
	server.Restart("-c", "max_connections=600", "-c", "fsync=off", "-c", "jit=off")
	return &pool{t: t, server: server, sites: map[setup]chan *site{}}
}

func (p *pool) run(t *testing.T, with setup, scenario func(*trial), at target, f fault) (requests []seen, fired bool) {
	t.Helper()
	p.mu.Lock()
	free := p.sites[with]
	if free == nil {
		free = make(chan *site, sitesFor(with))
		for range cap(free) {
			free <- nil
		}
		p.sites[with] = free
	}
	p.mu.Unlock()
	site := <-free
	defer func() { free <- site }()
	if site == nil {
		site = p.start(with)
	}
	return site.run(t, scenario, at, f)
}

func (p *pool) start(with setup) *site {
	if with.rabbitMQ {
		p.node.Lock()
		defer p.node.Unlock()
	}
	return newSite(p.t, p.server, with)
}

// together runs subtests at the same time. With t.Parallel, the number of processors would limit them.
type together struct {
	sync.WaitGroup
	t *testing.T
}

func (g *together) run(name string, f func(*testing.T)) { g.Go(func() { g.t.Run(name, f) }) }

func TestEachRequest(t *testing.T) {
	if !*sweep {
		return // it takes half an hour, so it belongs to `make request-faults`
	}
	testenv.Require4(t)
	sites := newPool(t)
	var injected, missed atomic.Int64
	sweepOne := func(t *testing.T, s scenario, with setup) {
		requests, _ := sites.run(t, with, s.run, target{}, fault{})
		cases := together{t: t}
		var hits, misses atomic.Int64
		last := requests[len(requests)-1]
		for _, r := range requests {
			if !regexp.MustCompile(s.only).MatchString(r.name) || s.until > 0 && r.checkpoints >= s.until {
				continue
			}
			for _, f := range faultsFor(r, last.checkpoints+1-r.checkpoints, with) {
				cases.run(fmt.Sprintf("%s-%d/%v", r.name, r.n, f), func(t *testing.T) {
					if _, fired := sites.run(t, with, s.run, r.target, f); fired {
						hits.Add(1)
					} else {
						misses.Add(1)
					}
				})
			}
		}
		cases.Wait()
		injected.Add(hits.Load())
		missed.Add(misses.Load())
		isWhole := !strings.Contains(flag.Lookup("test.run").Value.String(), "/")
		hitsPerMiss := int64(4)
		if s.varies {
			hitsPerMiss = 1
		}
		if isWhole && hits.Load() <= hitsPerMiss*misses.Load() {
			t.Errorf("got %d cases with their fault and %d without: the proxies may no longer recognize the requests", hits.Load(), misses.Load())
		}
	}
	all := together{t: t}
	for name, rabbitMQ := range map[string]bool{"embedded": false, "rabbitmq": true} {
		for _, s := range scenarios {
			with := setup{rabbitMQ: rabbitMQ, spool: s.spool}
			all.run(name+"/"+s.name, func(t *testing.T) { sweepOne(t, s, with) })
			if s.cutOff {
				all.run(name+"/"+s.name+",two-instances", func(t *testing.T) { sweepOne(t, s, setup{rabbitMQ: rabbitMQ, twoInstances: true}) })
			}
		}
	}
	all.Wait()
	fmt.Printf("%d cases have passed with their fault, and %d did not make the request that was to fail\n", injected.Load(), missed.Load())
}
