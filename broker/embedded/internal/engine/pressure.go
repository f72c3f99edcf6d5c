package engine

import (
	"sync"
	"sync/atomic"
)

// cause is a bit set of the reasons why publishers are blocked.
type cause uint32

const (
	lowMemory cause = 1 << iota
	lowDisk
	dirMissing
	cannotOpen
	diskFailed

	diskCauses = lowDisk | dirMissing | cannotOpen | diskFailed
)

// String returns the reason sent in connection.blocked. It uses RabbitMQ's text where RabbitMQ has
// the same cause.
func (c cause) String() string {
	switch {
	case c&diskFailed != 0:
		return "disk failed"
	case c&dirMissing != 0:
		return "data directory deleted or replaced"
	case c&cannotOpen != 0:
		return "cannot open a file"
	case c == lowMemory|lowDisk:
		return "low on memory & disk"
	case c == lowMemory:
		return "low on memory"
	case c == lowDisk:
		return "low on disk"
	}
	return ""
}

// pressure tracks why publishers are blocked, and reports each change.
type pressure struct {
	notify func(reason string) // Options.OnBlocked; may be nil

	causes atomic.Uint32 // the current cause bits; written only while holding mu
	mu     sync.Mutex    // keeps notifications in the order of the changes
}

// update sets or clears the cause c according to decide. It calls decide while holding the lock, so
// that the last of several concurrent updates sees the effects of all of them.
func (p *pressure) update(c cause, decide func(was bool) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := cause(0)
	if decide(p.has(c)) {
		now = c
	}
	p.replace(c, now)
}

// set replaces the cause bits selected by mask with those in now.
func (p *pressure) set(mask, now cause) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replace(mask, now)
}

func (p *pressure) replace(mask, now cause) {
	before := p.reason()
	p.causes.Store(uint32(cause(p.causes.Load())&^mask | now))
	if after := p.reason(); p.notify != nil && after != before {
		p.notify(after)
	}
}

func (p *pressure) has(c cause) bool { return p.only(c) != 0 }

// only returns the current causes that mask selects.
func (p *pressure) only(mask cause) cause { return cause(p.causes.Load()) & mask }

func (p *pressure) reason() string { return cause(p.causes.Load()).String() }
