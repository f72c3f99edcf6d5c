package quarantine

// Planner tracks which workers are reserved for suspects. It is not safe for concurrent use.
type Planner struct {
	most     int     // the most workers to reserve while other tasks wait
	round    int     // other tasks that run between two groups if there is only one worker
	states   []state // state of each worker
	groups   []group // the suspects of each worker whose state is running
	reserved int     // workers that are not shared
	owed     int     // other tasks that may still run in the current round
	acts     []Act
}

// state says which tasks a worker may get.
type state uint8

const (
	shared  state = iota // it gets other tasks
	kept                 // it is reserved: it finishes its tasks and gets no new ones
	running              // it runs a group of suspects
)

// group is the suspects that one worker runs together.
type group struct {
	size     int // the most that it may admit, which is the smallest GroupSize of its members
	admitted int // including those that have ended, so that a group does not last for ever
	running  int
}

// GroupSize returns the most suspects that may run in one process with a suspect, including itself.
// among is how many tasks the process was running when it last crashed with that suspect.
func GroupSize(among int) int { return max(among/2, 1) }

// Worker is the current state of one worker.
type Worker struct {
	Up    bool
	Busy  int // tasks that are assigned to it or still running
	Slots int // tasks that it can run concurrently
}

// View is the input of a decision.
type View struct {
	Suspects, Others int // numbers of waiting tasks
	Workers          []Worker
}

// Verb is what an Act does.
type Verb uint8

const (
	Keep Verb = iota + 1 // give the worker no more tasks
	Free                 // give it tasks again, if it is up
	Run                  // start a group there with the suspect that has waited longest, and call Started
)

// Act is something for the owner of the Planner to do.
type Act struct {
	Do     Verb
	Worker int
}

// New returns a Planner that reserves at most most workers while other tasks wait. round is how many
// other tasks run between two groups if there is only one worker. Both are raised to at least 1.
func New(most, round int) *Planner { return &Planner{most: max(most, 1), round: max(round, 1)} }

// SetRound changes the round that New was given.
func (p *Planner) SetRound(round int) { p.round = max(round, 1) }

// Keeps reports whether the worker is reserved for suspects.
func (p *Planner) Keeps(worker int) bool { return worker < len(p.states) && p.states[worker] != shared }

// Idle reports whether no worker is reserved. If no suspect waits either, Next need not be called.
func (p *Planner) Idle() bool { return p.reserved == 0 }

// Started is called when a worker has been given a suspect with that GroupSize, after Run or Join.
func (p *Planner) Started(worker, size int) {
	g := &p.groups[worker]
	if g.admitted == 0 || size < g.size {
		g.size = size
	}
	g.admitted++
	g.running++
}

// Join returns the worker whose group can admit a suspect with that GroupSize, if there is one. It
// prefers the smallest group, in which a crash affects the fewest tasks.
func (p *Planner) Join(workers []Worker, size int) (worker int, ok bool) {
	for i, g := range p.groups {
		fits := g.running > 0 && g.admitted < min(g.size, size) && workers[i].Up && g.running < workers[i].Slots
		if !fits {
			continue
		}
		if !ok || g.admitted < p.groups[worker].admitted {
			worker = i
			ok = true
		}
	}
	return worker, ok
}

// Left is called when a suspect of a worker has ended or was taken back. It reports whether that was the
// last one of the group.
func (p *Planner) Left(worker int) bool {
	g := &p.groups[worker]
	g.running--
	if g.running > 0 {
		return false
	}
	*g = group{}
	p.states[worker] = kept
	p.owed = p.round
	return true
}

// Postponed is called in place of Started when the first suspect of a group may not begin yet.
func (p *Planner) Postponed(worker int) { p.states[worker] = kept }

// Assigned is called when another task is given to a worker.
func (p *Planner) Assigned() { p.owed = max(p.owed-1, 0) }

// EndRound is called when none of the other tasks can start. The suspects then need not wait for them.
func (p *Planner) EndRound() { p.owed = 0 }

// Next decides what to do now. The acts are valid until the next call.
func (p *Planner) Next(v View) []Act {
	p.acts = p.acts[:0]
	for len(p.states) < len(v.Workers) {
		p.states = append(p.states, shared)
		p.groups = append(p.groups, group{})
	}
	up := 0
	busy := 0
	for i, o := range v.Workers {
		if o.Up {
			up++
		}
		if p.states[i] == running {
			busy++
		}
	}
	limit := p.limit(up, v.Others)
	all := limit
	if v.Others == 0 {
		all = max(limit, up-1)
	}
	n := p.startGroups(v, min(v.Suspects, max(all-busy, 0)))
	p.keep(v, min(v.Suspects-n, max(limit-busy-n, 0)))
	return p.acts
}

// limit returns how many workers may be reserved when up workers are up and others other tasks wait.
func (p *Planner) limit(up, others int) int {
	if up <= 1 && others > 0 && p.owed > 0 {
		return 0
	}
	return min(p.most, max(up-1, 1))
}

// startGroups starts up to n groups on idle workers, preferring reserved ones, and returns how many
// it started.
func (p *Planner) startGroups(v View, n int) int {
	begun := 0
	for _, of := range []state{kept, shared} {
		for i, o := range v.Workers {
			if begun < n && o.Up && o.Busy == 0 && p.states[i] == of {
				p.do(Run, i, running)
				begun++
			}
		}
	}
	return begun
}

// keep reserves n workers and releases the rest. It prefers workers that are already reserved, then
// those with the fewest tasks.
func (p *Planner) keep(v View, n int) {
	for i, o := range v.Workers {
		switch {
		case p.states[i] != kept:
		case n > 0 && o.Up:
			n--
		default:
			p.do(Free, i, shared)
		}
	}
	for ; n > 0; n-- {
		best := -1
		for i, o := range v.Workers {
			if !o.Up || p.states[i] != shared {
				continue
			}
			if best < 0 || o.Busy < v.Workers[best].Busy {
				best = i
			}
		}
		if best < 0 {
			return
		}
		p.do(Keep, best, kept)
	}
}

func (p *Planner) do(verb Verb, worker int, to state) {
	if p.states[worker] == shared {
		p.reserved++
	}
	if to == shared {
		p.reserved--
	}
	p.states[worker] = to
	p.acts = append(p.acts, Act{verb, worker})
}

// String returns the verb's name.
func (v Verb) String() string { return [...]string{"nothing", "keep", "free", "run"}[v] }
