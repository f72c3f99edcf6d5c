package backlog

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// model uses an Index as the router does, and keeps the jobs that the Index only knows of. A job is a number,
// and older jobs have lower ones. The store applies the writes of a batch before its search and its reads.
type model struct {
	index         *Index
	partitions    []*modelPartition
	room, maxKeys int
	now           time.Time

	busy      bool // a batch is in progress
	searching bool
	found     []jobrecord.Partition
	arrived   int
	finished  int
}

type modelPartition struct {
	name jobrecord.Partition

	adds, releases   []int // writes that wait for the next batch
	stored           []int // without a lease
	waiting, running []int // with a lease

	// These belong to the batch in progress.
	added   int
	reading bool
	page    []int
	last    bool
}

// unleased returns the jobs that wait in the store or are on their way to it.
func (p *modelPartition) unleased() []int { return slices.Concat(p.adds, p.releases, p.stored) }

func (p *modelPartition) leases() int { return len(p.waiting) + len(p.running) }

func (m *model) arrive(p *modelPartition) {
	m.index.Adding(p.name)
	p.adds = append(p.adds, m.arrived)
	m.arrived++
}

func (m *model) beginBatch(search bool) {
	m.busy = true
	m.searching = search
	m.found = nil
	if search {
		m.index.Searching()
	}
	reads := m.index.Reads(m.now, m.room, func(string) int { return m.maxKeys })
	for _, p := range m.partitions {
		p.added = len(p.adds)
		p.stored = slices.Sorted(slices.Values(p.unleased()))
		p.adds = nil
		p.releases = nil
		if len(p.stored)+p.leases() > 0 {
			m.found = append(m.found, p.name)
		}
		i := slices.IndexFunc(reads, func(r jobrecord.BacklogRead) bool { return r.Partition == p.name })
		p.reading = i >= 0
		if p.reading {
			n := min(reads[i].Count, len(p.stored))
			p.page = p.stored[:n]
			p.stored = p.stored[n:]
			p.last = len(p.stored) == 0
		}
	}
}

func (m *model) endBatch(t *rapid.T) {
	m.busy = false
	for _, p := range m.partitions {
		for range p.added {
			m.index.Added(p.name)
		}
	}
	if m.searching {
		m.index.Found(m.found)
	}
	for _, p := range m.partitions {
		if p.reading {
			m.takePage(t, p)
		}
	}
}

func (m *model) takePage(t *rapid.T, p *modelPartition) {
	page := p.page
	p.page = nil
	if !m.index.Read(p.name, len(page), p.last, m.now) {
		p.releases = append(p.releases, page...)
		return
	}
	if others := p.unleased(); len(page) > 0 && len(others) > 0 && slices.Min(others) < slices.Max(page) {
		t.Fatalf("job %d may start, although the older job %d waits", slices.Max(page), slices.Min(others))
	}
	p.waiting = append(p.waiting, page...)
}

func (m *model) start(p *modelPartition) {
	if len(p.waiting) > 0 {
		m.index.Started(p.name)
		p.running = append(p.running, p.waiting[0])
		p.waiting = p.waiting[1:]
	}
}

func (m *model) finish(p *modelPartition) {
	if len(p.running) > 0 {
		m.index.Settled(p.name, true)
		m.index.Finished(p.name, false)
		p.running = p.running[1:]
		m.finished++
	}
}

// interrupt returns a job that has started to the store.
func (m *model) interrupt(p *modelPartition) {
	m.start(p)
	if len(p.running) > 0 {
		m.index.Returned(p.name)
		m.index.Settled(p.name, true)
		p.releases = append(p.releases, p.running[0])
		p.running = p.running[1:]
	}
}

// refuse returns the waiting jobs to the store, because their limit lets none of them start.
func (m *model) refuse(p *modelPartition, w Wait) {
	m.index.Pause(p.name, w, m.now)
	for range p.waiting {
		m.index.Returned(p.name)
		m.index.Settled(p.name, false)
	}
	p.releases = append(p.releases, p.waiting...)
	p.waiting = nil
}

func (m *model) check(t *rapid.T) {
	leases := map[string]int{}
	keys := map[string]int{}
	for i, p := range m.partitions {
		if len(p.unleased())+len(p.page) > 0 && !m.index.HasJobs(p.name) {
			t.Fatalf("a new job of partition %d would overtake the jobs %v", i, slices.Concat(p.page, p.unleased()))
		}
		_, limit := p.name.Group()
		leases[limit] += p.leases()
		keys[limit] += min(p.leases(), 1)
		if leases[limit] > m.room || keys[limit] > m.maxKeys {
			t.Fatalf("got %d leases for %d keys of one limit, want at most %d for %d", leases[limit], keys[limit], m.room, m.maxKeys)
		}
	}
}

// runAll lets every job run that the Index asks for, without a search that could make up for a lost partition.
func (m *model) runAll(t *rapid.T) {
	for range 2*m.arrived + 2*len(m.partitions) {
		if !m.busy {
			m.now = m.now.Add(time.Hour)
			m.beginBatch(false)
		}
		m.endBatch(t)
		m.check(t)
		for _, p := range m.partitions {
			for p.leases() > 0 {
				m.start(p)
				m.finish(p)
			}
		}
	}
}

func TestStoredJobsAreAllReadInOrderAndWithinTheLimits(t *testing.T) {
	partitions := []jobrecord.Partition{partitionOf("mail", "a"), partitionOf("mail", "b"), partitionOf("sms", "a")}
	rapid.Check(t, func(t *rapid.T) {
		m := &model{index: NewIndex(), now: start, room: rapid.IntRange(1, 8).Draw(t, "room"), maxKeys: rapid.IntRange(1, 2).Draw(t, "keys")}
		for _, name := range partitions[:rapid.IntRange(1, len(partitions)).Draw(t, "partitions")] {
			m.partitions = append(m.partitions, &modelPartition{name: name})
		}
		pick := func(t *rapid.T) *modelPartition {
			return m.partitions[rapid.IntRange(0, len(m.partitions)-1).Draw(t, "partition")]
		}
		delay := rapid.SampledFrom([]time.Duration{time.Millisecond, time.Second, time.Hour})
		t.Repeat(map[string]func(*rapid.T){
			"": m.check,
			"jobs arrive": func(t *rapid.T) {
				p := pick(t)
				for range rapid.IntRange(1, 4).Draw(t, "jobs") {
					m.arrive(p)
				}
			},
			"the next batch begins": func(t *rapid.T) {
				if m.busy {
					m.endBatch(t)
				}
				m.beginBatch(rapid.Bool().Draw(t, "search"))
			},
			"a batch ends": func(t *rapid.T) {
				if m.busy {
					m.endBatch(t)
				}
			},
			"a job starts":  func(t *rapid.T) { m.start(pick(t)) },
			"a job ends":    func(t *rapid.T) { m.finish(pick(t)) },
			"a job returns": func(t *rapid.T) { m.interrupt(pick(t)) },
			"a limit refuses": func(t *rapid.T) {
				waits := []Wait{{}, {Unique: true}, {Until: m.now.Add(time.Second)}}
				m.refuse(pick(t), rapid.SampledFrom(waits).Draw(t, "wait"))
			},
			"time passes": func(t *rapid.T) { m.now = m.now.Add(delay.Draw(t, "delay")) },
		})
		m.runAll(t)
		if m.finished != m.arrived || !m.index.Empty() {
			t.Fatalf("%d of %d jobs have run, and the index has %d partitions left", m.finished, m.arrived, len(m.index.partitions))
		}
	})
}
