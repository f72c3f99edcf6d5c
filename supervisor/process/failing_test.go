package process

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// loneSlot runs the only slot of a pool in simulated time. Its processes take 3 s to start.
type loneSlot struct {
	golden
	startFails bool
	starting   map[int]time.Time // when each process ends its start
	spawns     int
	jobs       int
}

func newLoneSlot(o Options) *loneSlot {
	o.PingInterval = 24 * time.Hour
	s := &loneSlot{golden: golden{now: time.Unix(0, 0), alone: true}, starting: map[int]time.Time{}}
	s.m = newMachine(withDefaults(o), func() float64 { return 0.5 })
	s.m.pool = &s.golden
	s.m.failing.culprits = new(Culprits)
	s.handle(evStart{})
	s.pass(3 * time.Second)
	s.spawns = 0
	return s
}

func (s *loneSlot) handle(ev event) {
	var next []event
	for _, e := range s.m.on(ev, s.now) {
		switch e := e.(type) {
		case effSpawn:
			s.spawns++
			s.starting[e.key] = s.now.Add(3 * time.Second)
			next = append(next, evSpawned{e.key})
		case effDrain:
			next = append(next, evExited{key: e.key})
		case effTerm:
			next = append(next, evExited{key: e.key})
		}
	}
	for _, ev := range next {
		s.handle(ev)
	}
}

func (s *loneSlot) pass(d time.Duration) {
	s.now = s.now.Add(d)
	for key, at := range s.starting {
		if s.now.Before(at) {
			continue
		}
		delete(s.starting, key)
		if s.startFails {
			s.handle(evExited{key: key, exit: osproc.Exit{Code: 1}})
		} else {
			s.handle(evFrame{key, new(helloOf(nil))})
		}
	}
	s.handle(evTime{})
}

// run offers a new job of the task, and reports whether it was started.
func (s *loneSlot) run(name string, fails bool) bool {
	s.jobs++
	c := &call{name: name, taskRef: taskRef{id: fmt.Sprint(s.jobs)}}
	s.handle(evRun{c})
	if c.frameID == 0 {
		return false
	}
	reply := &mwp.Frame{Type: mwp.OK, ID: c.frameID}
	if fails {
		reply.Type = mwp.Error
	}
	s.handle(evFrame{s.m.current.key, reply})
	return true
}

func TestAnOutageOfFiveMinutesStopsNoOtherTask(t *testing.T) {
	for name, c := range map[string]struct {
		opts       Options
		startFails bool
		starts     int
	}{
		"the new process starts":     {Options{}, false, 4},
		"it needs the service":       {Options{}, true, 10},
		"the old one stops first":    {Options{StopFirst: true}, true, 0},
		"the pool recycles strictly": {Options{Recycle: Recycle{Strict: true}}, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLoneSlot(c.opts)
			s.startFails = c.startFails
			for i := range 3000 {
				if !s.run("healthy", false) {
					t.Fatalf("the healthy task was refused after %d s", i/10)
				}
				s.run("query", true)
				s.pass(100 * time.Millisecond)
			}
			for range 3000 {
				if !s.run("query", false) {
					t.Fatal("the task was refused after the outage")
				}
				s.pass(100 * time.Millisecond)
			}
			if s.spawns != c.starts {
				t.Errorf("got %d starts, want %d", s.spawns, c.starts)
			}
		})
	}
}

func TestAGoodJobAfterBadInputDoesNotWaitForTheNewProcess(t *testing.T) {
	s := newLoneSlot(Options{})
	old := s.m.current
	s.run("a", true)
	s.run("a", true)
	s.pass(trialInterval)
	retry := &call{name: "a", retry: true}
	s.handle(evRun{retry})
	if retry.frameID != 0 {
		t.Error("a retry was started in a process that may be broken")
	}
	if !s.run("a", true) || s.run("a", true) {
		t.Error("want exactly one first attempt in each interval")
	}
	s.pass(trialInterval)
	for range 2 {
		if !s.run("a", false) {
			t.Error("a good job was postponed")
		}
	}
	s.pass(time.Minute)
	if s.m.current != old {
		t.Error("the process was replaced, although its task has succeeded")
	}
}

func TestRandomFailuresReplaceAtMostOneProcess(t *testing.T) {
	for _, rate := range []float64{0.001, 0.01, 0.1, 0.5} {
		s := newLoneSlot(Options{})
		random := rand.New(rand.NewPCG(1, 2))
		for range 10_000 {
			s.run("a", random.Float64() < rate)
			s.pass(time.Second)
		}
		if s.spawns > 1 {
			t.Errorf("a failure rate of %v: got %d replacements", rate, s.spawns)
		}
	}
}

func TestAServiceThatComesAndGoesCausesFewReplacements(t *testing.T) {
	s := newLoneSlot(Options{})
	for i := range 5900 {
		s.run("a", i/100%2 == 1)
		s.pass(100 * time.Millisecond)
	}
	if s.spawns != failingLimit {
		t.Errorf("got %d replacements in 29 outages, want %d", s.spawns, failingLimit)
	}
}

func TestFailuresNeeded(t *testing.T) {
	for _, c := range []struct {
		history taskHistory
		want    int
	}{
		{taskHistory{}, 2},
		{taskHistory{successes: 1_000_000, recoveries: 10}, 2},
		{taskHistory{successes: 1000, recoveries: 100}, 6},
		{taskHistory{successes: 1000, recoveries: 1000}, 50},
	} {
		if got := c.history.failuresNeeded(); got != c.want {
			t.Errorf("%+v: got %d, want %d", c.history, got, c.want)
		}
	}
}

type discardsKind struct {
	context.Context
	kind string
}

func (d discardsKind) Discards(err *TaskError) bool { return err.Kind == d.kind }

func TestAnErrorThatTheApplicationDiscardsIsNoFaultOfTheProcess(t *testing.T) {
	c := &call{ctx: discardsKind{t.Context(), "ValueError"}}
	for kind, want := range map[string]bool{"ValueError": false, "RuntimeError": true} {
		if got := mayBeFaultOfProcess(c, &mwp.Frame{Type: mwp.Error, Kind: kind}); got != want {
			t.Errorf("%s: got %v, want %v", kind, got, want)
		}
	}
}

func TestAtMostHalfOfTheSlotsPause(t *testing.T) {
	for size, want := range map[int]int{1: 0, 2: 1, 3: 1, 8: 4} {
		var turns Turns
		slots := make([]Slot, size)
		for i := range slots {
			turns.set(&slots[i], true)
		}
		paused := 0
		for i := range slots {
			if turns.pause(&slots[i]) {
				paused++
			}
		}
		if paused != want {
			t.Errorf("%d slots: %d have paused, want %d", size, paused, want)
		}
	}
}
