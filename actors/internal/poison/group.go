package poison

import (
	"sync"
	"time"
)

const (
	minWait = 2 * time.Second
	maxWait = time.Minute
)

// Group limits the suspects that an instance holds, so that a crash counts against few of them. It also
// knows the other redelivered jobs, because one of those may be a poison message that has no mark yet.
// The zero value is empty.
type Group struct {
	// Mutex: the routers share the group. It is held only to compute.
	mu      sync.Mutex
	members [maxMark + 1]int // how many have each mark
	size    int
	since   time.Time // when it was last empty
	moving  int       // suspects that are being republished; they do not count in size
}

// Member is a job in a Group.
type Member struct {
	mark   Mark
	moving bool
	left   bool
}

// Join adds a job with that mark, or without one. If the instance must not hold the job now, it returns
// nil and how long the job should wait on the broker.
func (g *Group) Join(mark Mark, now time.Time) (m *Member, wait time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.size == 0 {
		g.since = now
	}
	if mark != 0 && !g.admits(mark) {
		return nil, min(minWait+now.Sub(g.since)/2, maxWait)
	}
	g.members[mark]++
	g.size++
	return &Member{mark: mark}, 0
}

// Move adds a suspect that will not run here, because it is being republished. Until it has left, a crash
// counts against it too.
func (g *Group) Move() *Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.moving++
	return &Member{moving: true}
}

// Moving reports whether a suspect is being republished.
func (g *Group) Moving() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.moving > 0
}

func (g *Group) admits(mark Mark) bool {
	if mark.Alone() {
		return g.size == 0
	}
	lowest := Mark(1)
	for lowest < mark && g.members[lowest] == 0 {
		lowest++
	}
	return g.size-g.members[0] < lowest.GroupSize()
}

// Leave removes a job that has ended or has left the instance. m may be nil, or have left already.
func (g *Group) Leave(m *Member) {
	if m == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case m.left:
	case m.moving:
		g.moving--
	default:
		g.members[m.mark]--
		g.size--
	}
	m.left = true
}
