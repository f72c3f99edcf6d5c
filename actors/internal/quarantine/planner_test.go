package quarantine_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/actors/internal/quarantine"
)

// TestGolden runs the histories in testdata/golden. Workers are written as the number of
// their tasks, or - for one that is down.
func TestGolden(t *testing.T) {
	datadriven.Walk(t, "testdata/golden", func(t *testing.T, path string) {
		var w *quarantine.Planner
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "planner":
				var most, round int
				d.ScanArgs(t, "most", &most)
				d.ScanArgs(t, "round", &round)
				w = quarantine.New(most, round)
			case "left":
				var worker int
				d.ScanArgs(t, "worker", &worker)
				w.Left(worker)
			case "assigned":
				var n int
				d.ScanArgs(t, "n", &n)
				for range n {
					w.Assigned()
				}
			case "next":
				var v quarantine.View
				d.ScanArgs(t, "suspects", &v.Suspects)
				d.ScanArgs(t, "others", &v.Others)
				for word := range strings.FieldsSeq(d.Input) {
					busy, err := strconv.Atoi(word)
					v.Workers = append(v.Workers, quarantine.Worker{Up: err == nil, Busy: busy})
				}
				var b strings.Builder
				for _, a := range w.Next(v) {
					fmt.Fprintf(&b, "%v %d\n", a.Do, a.Worker)
					if a.Do == quarantine.Run {
						w.Started(a.Worker, 1)
					}
				}
				if b.Len() == 0 {
					return "nothing\n"
				}
				return b.String()
			default:
				t.Fatalf("what is %q?", d.Cmd)
			}
			return "ok\n"
		})
	})
}

// pool simulates a router: it carries out the actions of a Planner.
type pool struct {
	t                *rapid.T
	planner          *quarantine.Planner
	most, slots      int
	suspects, others int // that wait
	workers          []worker
	ranS, ranO       int
}

type worker struct {
	up      bool
	suspect bool
	others  int
}

func (s *pool) view() quarantine.View {
	v := quarantine.View{Suspects: s.suspects, Others: s.others}
	for _, w := range s.workers {
		busy := w.others
		if w.suspect {
			busy++
		}
		v.Workers = append(v.Workers, quarantine.Worker{Up: w.up, Busy: busy})
	}
	return v
}

// dispatch is what a router does whenever something has changed.
func (s *pool) dispatch() {
	v := s.view()
	keeps := func() (n int) {
		for i := range s.workers {
			if s.planner.Keeps(i) {
				n++
			}
		}
		return n
	}
	before, more := keeps(), false
	for _, a := range s.planner.Next(v) {
		w := &s.workers[a.Worker]
		more = more || a.Do != quarantine.Free
		if a.Do == quarantine.Run {
			if !w.up || w.suspect || w.others > 0 || s.suspects == 0 {
				s.t.Fatalf("a suspect is given to %+v, %d wait", *w, s.suspects)
			}
			s.planner.Started(a.Worker, 1)
			w.suspect = true
			s.suspects--
			s.ranS++
		}
	}
	s.checkBounds(v, more, keeps() > before)
	for i := range s.workers {
		for w := &s.workers[i]; w.up && !s.planner.Keeps(i) && w.others < s.slots && s.others > 0; {
			w.others++
			s.others--
			s.ranO++
			s.planner.Assigned()
		}
	}
}

// checkBounds checks that a decision adds nothing beyond the bounds. Earlier decisions may exceed them if the
// pool has changed since.
func (s *pool) checkBounds(v quarantine.View, acts, more bool) {
	up, open, kept := 0, 0, 0
	for i, w := range s.workers {
		if w.suspect && !s.planner.Keeps(i) {
			s.t.Fatalf("worker %d runs a suspect and gets other tasks", i)
		}
		if w.up {
			up++
		}
		if w.up && !s.planner.Keeps(i) {
			open++
		}
		if s.planner.Keeps(i) {
			kept++
		}
	}
	if acts && up > 1 && open == 0 {
		s.t.Fatalf("no worker is left for others: %+v", s.workers)
	}
	if more && v.Others > 0 && kept > s.most {
		s.t.Fatalf("%d workers are kept while others wait, want at most %d", kept, s.most)
	}
	if s.planner.Idle() != (kept == 0) {
		s.t.Fatalf("idle %t with %d kept", s.planner.Idle(), kept)
	}
}

func (s *pool) end(i int) bool {
	w := &s.workers[i]
	switch {
	case w.suspect:
		w.suspect = false
		s.planner.Left(i)
	case w.others > 0:
		w.others--
	default:
		return false
	}
	return true
}

func drawPool(t *rapid.T) *pool {
	s := &pool{t: t, most: rapid.IntRange(1, 3).Draw(t, "most"), slots: rapid.IntRange(1, 4).Draw(t, "slots")}
	s.planner = quarantine.New(s.most, s.slots)
	s.workers = make([]worker, rapid.IntRange(1, 4).Draw(t, "workers"))
	return s
}

// TestSuspectsAreAlone: whatever happens, a suspect is alone, the bounds hold, and
// everything has run when all workers are up and all tasks end.
func TestSuspectsAreAlone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawPool(t)
		some := rapid.IntRange(0, len(s.workers)-1)
		t.Repeat(map[string]func(*rapid.T){
			"":         func(*rapid.T) { s.dispatch() },
			"suspects": func(t *rapid.T) { s.suspects += rapid.IntRange(1, 3).Draw(t, "n") },
			"others":   func(t *rapid.T) { s.others += rapid.IntRange(1, 6).Draw(t, "n") },
			"end":      func(t *rapid.T) { s.end(some.Draw(t, "worker")) },
			"up":       func(t *rapid.T) { s.workers[some.Draw(t, "worker")].up = true },
			"down":     func(t *rapid.T) { s.workers[some.Draw(t, "worker")].up = false },
			"dies": func(t *rapid.T) {
				i := some.Draw(t, "worker")
				for s.workers[i].up = false; s.end(i); {
				}
			},
			"handed back": func(*rapid.T) { s.suspects, s.others = 0, 0 },
		})
		for i := range s.workers {
			s.workers[i].up = true
		}
		for s.dispatch(); slices.ContainsFunc(s.workers, func(w worker) bool { return w.suspect || w.others > 0 }); s.dispatch() {
			for i := range s.workers {
				s.end(i)
			}
		}
		if s.suspects+s.others > 0 || !s.planner.Idle() {
			t.Fatalf("%d suspects and %d others wait for ever, idle %t", s.suspects, s.others, s.planner.Idle())
		}
	})
}

// Suspects and ordinary jobs keep arriving. Neither kind waits longer than a worker needs to finish its tasks,
// plus one round if there is only one worker.
func TestNobodyStarves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawPool(t)
		for i := range s.workers {
			s.workers[i].up = true
		}
		s.suspects, s.others = 1000, 1000
		const rounds = 50
		lastS, lastO := 0, 0
		patience := 4 * s.slots
		for step := range rounds {
			beforeS, beforeO := s.ranS, s.ranO
			s.dispatch()
			if s.ranS > beforeS {
				lastS = step
			}
			if s.ranO > beforeO {
				lastO = step
			}
			if step-lastS > patience || step-lastO > patience {
				t.Fatalf("step %d: a suspect began last in step %d, another task in step %d", step, lastS, lastO)
			}
			for i := range s.workers { // one task of each ends
				s.end(i)
			}
		}
	})
}
