package actors

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file warns about messages that lack the key by which a limit or fair queuing groups the jobs.

const (
	// keySample is how many of the most recent messages are checked for the pool's key.
	keySample = 100
	// missingKeyLasts is how long throttle_key_missing lasts after the last message without a key.
	missingKeyLasts = 10 * time.Minute
)

// keyCheck counts the recent messages that lack the key of Pool.Fair.
type keyCheck struct {
	example atomic.Pointer[string]      // describes the latest such message; written by Key.ofDecoded
	missing atomic.Pointer[missingKeys] // nil while there are too few to warn about

	// Owned by the router.
	lacks       [keySample]bool // a ring buffer
	seen, count int
}

// missingKeys says that count of the last total messages had no key.
type missingKeys struct {
	count, total int
	last         time.Time // when the latest of them arrived
}

// note counts a message, and reports whether the warning begins with it. It begins when at least
// three messages and a tenth of the sample lack the key: an occasional task that belongs to no
// tenant is normal. It ends when the whole sample has the key.
func (c *keyCheck) note(lacks bool) (begins bool) {
	slot := &c.lacks[c.seen%keySample]
	if *slot {
		c.count--
	}
	*slot = lacks
	c.seen = c.seen + 1
	if lacks {
		c.count++
	}
	before := c.missing.Load()
	if before == nil && !lacks {
		return false
	}
	now := time.Now()
	m := &missingKeys{c.count, min(c.seen, keySample), now}
	active := before != nil && now.Sub(before.last) < missingKeyLasts
	switch {
	case active && m.count > 0:
		if !lacks {
			m.last = before.last
		}
	case lacks && m.count >= 3 && m.count*10 >= m.total:
		begins = true
	default:
		m = nil
	}
	c.missing.Store(m)
	return begins
}

// noteKeys is called by the router for each message that arrives.
func (pl *poolLimits) noteKeys(x *run) {
	pl.throttle.noteKey(x.fairKey)
	if x.limit != nil {
		x.limit.throttle.noteKey(x.limit.key)
	}
}

// noteKey counts a message with that key, which is empty if the jobs are not grouped.
func (t *poolThrottle) noteKey(key string) {
	if key != "" && t.keys.note(key == noKey) {
		t.logWarning("messages lack the pool's key", t.keyMissing(t.keys.missing.Load()))
	}
}

// keyMissing returns the warning throttle_key_missing.
func (t *poolThrottle) keyMissing(m *missingKeys) supervisor.Warning {
	shared := "one turn in the fair queue"
	setting := "pools." + t.pool.Name + ".fair.by"
	if t.gate != nil && t.gate.Limit().Per != "" {
		shared = "one limit of the throttle " + t.pool.Throttle
		setting = "throttles." + t.pool.Throttle + ".per"
	}
	if t.task != "" {
		shared = "one limit of the throttle " + t.name()
		setting = "the task's per"
	}
	cause := fmt.Sprintf("%d of the last %d messages have no value for the key %s, so they share %s.", m.count, m.total, t.key(), shared)
	if example := t.keys.example.Load(); example != nil {
		cause += " " + *example
	}
	return supervisor.Warning{
		Kind: warning.ThrottleKeyMissing, Name: t.pool.Name, Cause: cause,
		Remedy: fmt.Sprintf("Send %s with every job, or set %s to a key that the messages have: kwarg:NAME, arg:N, header:NAME or task.", t.key(), setting),
	}
}
