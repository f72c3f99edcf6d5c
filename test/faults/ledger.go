package faults

import "sync"

// Tally counts what happened to the numbered test messages.
type Tally struct {
	Published int `json:"published"` // sent to the broker
	Confirmed int `json:"confirmed"` // confirmed by the broker
	// Unknown counts messages without a confirm, and Refused those that the broker returned. They are
	// not published again, and may or may not be executed.
	Unknown  int `json:"unknown"`
	Refused  int `json:"refused"`
	Executed int `json:"executed"` // distinct messages whose task succeeded
	// Removed counts messages that were in a queue that the fault deleted or purged.
	Removed int `json:"removed"`
	// Dead counts messages that are in the dead-letter queue and never succeeded.
	Dead int `json:"dead"`
	// Left counts messages that were still in the queue after the instance stopped.
	Left int `json:"left"`
	// Lost counts confirmed messages that are not executed, removed, dead or left.
	Lost int `json:"lost"`
	// Missing lists the numbers of the lost messages.
	Missing []int `json:"missing,omitempty"`
	// Duplicates counts repeated executions of the same attempt.
	Duplicates int `json:"duplicates"`
}

// ledger records what happens to each numbered message. It is safe for concurrent use.
type ledger struct {
	mu       sync.Mutex
	messages []message // indexed by message number
}

// message is the recorded state of one numbered message.
type message struct {
	outcome outcome
	runs    [attempts]uint8 // executions per attempt; later attempts count towards the last element
	done    bool
	removed bool
	dead    bool
	left    bool
}

// attempts is the most attempts that a message needs: the test endpoint fails some messages once.
const attempts = 2

// outcome is the broker's response to a publish.
type outcome uint8

const (
	pending outcome = iota
	confirmed
	refused
	unknown
)

// publish registers a new message and returns its number.
func (a *ledger) publish() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.messages = append(a.messages, message{})
	return len(a.messages) - 1
}

// update calls f on message n under the lock. It ignores unknown numbers.
func (a *ledger) update(n int, f func(*message)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n >= 0 && n < len(a.messages) {
		f(&a.messages[n])
	}
}

func (a *ledger) recordOutcome(n int, o outcome) { a.update(n, func(m *message) { m.outcome = o }) }
func (a *ledger) begun(n, attempt int) {
	a.update(n, func(m *message) { m.runs[min(max(attempt, 1), attempts)-1]++ })
}
func (a *ledger) done(n int) { a.update(n, func(m *message) { m.done = true }) }
func (a *ledger) dead(n int) { a.update(n, func(m *message) { m.dead = true }) }
func (a *ledger) left(n int) { a.update(n, func(m *message) { m.left = true }) }

// remove marks all unfinished messages as removed, after a fault has deleted or purged a queue. They
// then do not count as lost.
func (a *ledger) remove() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range a.messages {
		if m := &a.messages[i]; !m.done {
			m.removed = true
		}
	}
}

// count returns the number of published messages.
func (a *ledger) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.messages)
}

// tally returns the totals over all messages.
func (a *ledger) tally() Tally {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := Tally{Published: len(a.messages)}
	for n, m := range a.messages {
		switch m.outcome {
		case confirmed:
			t.Confirmed++
		case refused:
			t.Refused++
		default:
			t.Unknown++
		}
		for _, runs := range m.runs {
			t.Duplicates += max(0, int(runs)-1)
		}
		switch {
		case m.done:
			t.Executed++
		case m.dead:
			t.Dead++
		case m.left:
			t.Left++
		case m.removed && m.outcome == confirmed:
			t.Removed++
		case m.outcome == confirmed:
			t.Lost++
			t.Missing = append(t.Missing, n)
		}
	}
	return t
}

// plus returns the sum of two tallies. It does not merge Missing.
func (t Tally) plus(u Tally) Tally {
	t.Published += u.Published
	t.Confirmed += u.Confirmed
	t.Unknown += u.Unknown
	t.Refused += u.Refused
	t.Executed += u.Executed
	t.Removed += u.Removed
	t.Dead += u.Dead
	t.Left += u.Left
	t.Lost += u.Lost
	t.Duplicates += u.Duplicates
	return t
}
