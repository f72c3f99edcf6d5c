package actors

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/supervisor"
)

// inspectWarnings adds the warnings about the pool's throttle and key to its router's node.
func (t *poolThrottle) inspectWarnings(n *supervisor.Node) {
	if w, ok := t.exhausted(); ok {
		n.Warnings = append(n.Warnings, w)
	}
	if m := t.keys.missing.Load(); m != nil && time.Since(m.last) < missingKeyLasts {
		n.Warnings = append(n.Warnings, t.keyMissing(m))
	}
}

func (t *poolThrottle) logWarning(message string, w supervisor.Warning) {
	t.pool.log.Warn(message, "kind", w.Kind, "name", w.Name, "cause", w.Cause, "remedy", w.Remedy)
}

// logExhausted logs throttle_exhausted when it begins. The router calls it while tasks wait for
// the throttle. A slow rate with a backlog is logged once, not again after each start.
func (t *poolThrottle) logExhausted() {
	now := time.Now()
	if now.Sub(t.checked) < time.Second {
		return
	}
	t.checked = now
	if w, ok := t.exhausted(); ok {
		if now.Sub(t.lastExhausted) > 2*time.Minute {
			t.logWarning("the rate limit is used up", w)
		}
		t.lastExhausted = now
	}
}

// exhausted returns the warning throttle_exhausted, if it applies.
func (t *poolThrottle) exhausted() (w supervisor.Warning, ok bool) {
	if t.gate == nil {
		return w, false
	}
	d := t.gate.Delay()
	if d.Exhausted == 0 && !d.TooManyKeys {
		return w, false
	}
	name := t.pool.Throttle
	w = supervisor.Warning{
		Kind: "throttle_exhausted", Name: t.pool.Name, Cause: exhaustedCause(name, t.gate.Limit(), d),
		Remedy: fmt.Sprintf("Wait, or raise rate or burst of throttles.%s and run `magne-actors reload`. "+
			"If the quota is not really used up, `magne-actors throttle reset %[1]s` forgets the starts counted so far.", name),
	}
	if d.Exhausted == 0 {
		w.Remedy = "Wait, or spread the keys over more instances, or use a limit with a shorter period (burst divided by rate)."
	}
	return w, true
}

func exhaustedCause(name string, l Throttle, d throttle.Delay) string {
	if d.Exhausted == 0 {
		return fmt.Sprintf("Tasks with new keys wait because the throttle %s (%v) already counts starts for %d keys, the most that one pool can track.", name, l, throttle.MaxKeys)
	}
	cause := fmt.Sprintf("Tasks wait because the rate limit of the throttle %s (%v) is used up", name, l)
	switch {
	case l.Per == "":
	case d.Exhausted == 1:
		cause += " for 1 key"
	default:
		cause += fmt.Sprintf(" for %d keys", d.Exhausted)
	}
	if d.Refill.IsZero() {
		cause += ". None has started for over a minute, and other pools or instances hold the permits."
	} else {
		cause += ". The next one can start at " + d.Refill.Format(time.RFC3339) + "."
	}
	if d.Departed {
		cause += " The count includes the permits of an instance that has stopped or crashed."
	}
	return cause
}

const (
	// keySample is how many of the most recent messages are checked for the pool's key.
	keySample = 100
	// missingKeyLasts is how long throttle_key_missing lasts after the last message without a key.
	missingKeyLasts = 10 * time.Minute
)

// keyCheck counts the recent messages that lack the key of Pool.Fair.
type keyCheck struct {
	example atomic.Pointer[string]      // describes the latest such message; written by Key.value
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
	if *slot, c.seen = lacks, c.seen+1; lacks {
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

// noteKey is called by the router for each message that arrives.
func (t *poolThrottle) noteKey(x *run) {
	if t.pool.Fair != "" && t.keys.note(x.fairKey == noKey) {
		t.logWarning("messages lack the pool's key", t.keyMissing(t.keys.missing.Load()))
	}
}

// keyMissing returns the warning throttle_key_missing.
func (t *poolThrottle) keyMissing(m *missingKeys) supervisor.Warning {
	shared, setting := "one turn in the fair queue", "pools."+t.pool.Name+".fair.by"
	if t.gate != nil && t.gate.Limit().Per != "" {
		shared, setting = "one limit of the throttle "+t.pool.Throttle, "throttles."+t.pool.Throttle+".per"
	}
	cause := fmt.Sprintf("%d of the last %d messages have no value for the key %s, so they share %s.", m.count, m.total, t.pool.Fair, shared)
	if example := t.keys.example.Load(); example != nil {
		cause += " " + *example
	}
	return supervisor.Warning{
		Kind: "throttle_key_missing", Name: t.pool.Name, Cause: cause,
		Remedy: fmt.Sprintf("Send %s with every task, or set %s to a key that the messages have: kwarg:NAME, arg:N, header:NAME or task.", t.pool.Fair, setting),
	}
}
