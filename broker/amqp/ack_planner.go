package amqp

import (
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// How long a finished delivery may wait for others that are acked by the same
// frame. Together with settleTick, the longest sleep of the settler, an ack is
// held for no more than 5 ms, and in a rush for no more than 21 ms.
const (
	prefixHold = time.Millisecond
	lateHold   = 4 * time.Millisecond
	settleTick = time.Millisecond
	// It is a rush when rushSize acks wait. What they wait for is then mostly a short task whose
	// process is kept from a processor, for some of the kernel's time slices.
	rushHold = 20 * time.Millisecond
	rushSize = 16
	// prefixBatch deliveries in a row are worth a frame at once.
	prefixBatch = 64
)

// ackPlanner decides which frames settle the deliveries of one channel. It is pure:
// settle says what happened, plan what to send.
//
// Finished deliveries whose predecessors are all settled form the prefix; one
// multiple-ack settles it whole. A delivery that finishes before an older one
// waits a little for that one, and is then acked alone: waiting for ever would
// let one slow task stop all others at the prefetch limit. In either case fewer
// than half of the prefetch wait, so that the broker always has room to deliver.
// When more would wait, the oldest are acked alone until there is room again. The
// newer ones go on waiting, since their predecessors may still end in time for one
// multiple-ack. (Measured with 100,000 empty tasks, some of which the kernel held up
// for milliseconds: 6 % of them cost a frame of their own. It is 14 % when all that
// wait are acked at once at that limit. For RabbitMQ each such frame is an entry in a
// quorum queue's log.)
//
// RabbitMQ closes the channel when a tag is settled twice, even as the target of
// a multiple-ack. So the target is always a delivery that this very frame acks.
type ackPlanner struct {
	prefetch int

	// base is the lowest tag that states knows; states[i] is that of base+i.
	// Tags below base are settled, but for the strays.
	base   uint64
	states []state
	// strays are tags below base that are not settled: tasks that have run for so
	// long that states would have grown without bound. While there is one, a
	// multiple-ack would ack it, so everything is acked alone.
	strays map[uint64]state

	run      int       // states[:run] has no open one
	runHeld  int       // held acks in states[:run]
	runSince time.Time // when runHeld became positive
	held     int       // held acks in all
	late     []heldAck // held acks in the order of completion; others have been acked since
	urgent   []frame   // nacks and rejects: not held
}

// state is what we know of a delivery. The zero value is a task that runs, or
// a tag that the broker has not used yet.
type state uint8

const (
	open state = iota
	held       // finished, ack not sent
	sent       // settled
)

type heldAck struct {
	tag uint64
	at  time.Time
}

// frame is one basic.ack, basic.nack or basic.reject.
type frame struct {
	verdict  broker.Verdict
	tag      uint64
	multiple bool
	n        int // deliveries that it settles
}

func newAckPlanner(prefetch int) *ackPlanner {
	return &ackPlanner{prefetch: prefetch, base: 1, strays: map[uint64]state{}}
}

// settle notes that the task of tag ended with v. It returns false when it had
// ended before; nothing is changed then.
func (p *ackPlanner) settle(tag uint64, v broker.Verdict, now time.Time) bool {
	if p.state(tag) != open {
		return false
	}
	if v == broker.Ack {
		p.set(tag, held)
		p.held++
		p.late = append(p.late, heldAck{tag, now})
	} else {
		p.set(tag, sent)
		p.urgent = append(p.urgent, frame{verdict: v, tag: tag, n: 1})
	}
	p.extend(now)
	return true
}

// plan appends to out the frames that are due at now, in the order in which they
// must be sent, or all that there are when flush is set.
func (p *ackPlanner) plan(now time.Time, flush bool, out []frame) []frame {
	out = append(out, p.urgent...)
	p.urgent = p.urgent[:0]
	if p.held > 0 {
		if f, ok := p.planPrefix(now, flush); ok {
			out = append(out, f)
		}
		out = p.planLate(now, flush, out)
	}
	p.trim()
	return out
}

// waiting says whether plan has something to do later, without a new settle.
func (p *ackPlanner) waiting() bool { return p.held > 0 }

func (p *ackPlanner) crowded() bool { return 2*p.held >= p.prefetch }

// hold is how long an ack waits for older ones now. A rush holds less than a quarter of the
// prefetch, or each task that does take long would slow all others down.
func (p *ackPlanner) hold() time.Duration {
	if p.held >= rushSize && 4*p.held < p.prefetch {
		return rushHold
	}
	return lateHold
}

func (p *ackPlanner) planPrefix(now time.Time, flush bool) (frame, bool) {
	if p.runHeld == 0 || len(p.strays) > 0 {
		return frame{}, false
	}
	if !flush && p.runHeld < prefixBatch && !p.crowded() && now.Sub(p.runSince) < prefixHold {
		return frame{}, false
	}
	f := frame{verdict: broker.Ack, multiple: p.runHeld > 1, n: p.runHeld}
	for i := range p.run {
		if p.states[i] == held {
			p.states[i] = sent
			f.tag = p.base + uint64(i)
		}
	}
	p.held -= p.runHeld
	p.runHeld = 0
	return f, true
}

func (p *ackPlanner) planLate(now time.Time, flush bool, out []frame) []frame {
	done := 0
	for _, h := range p.late {
		if p.state(h.tag) == held {
			if !flush && !p.crowded() && now.Sub(h.at) < p.hold() {
				break
			}
			p.set(h.tag, sent)
			p.held--
			out = append(out, frame{verdict: broker.Ack, tag: h.tag, n: 1})
		}
		done++
	}
	p.late = p.late[done:]
	return out
}

func (p *ackPlanner) state(tag uint64) state {
	if tag < p.base {
		st, isStray := p.strays[tag]
		if !isStray {
			return sent
		}
		return st
	}
	if i := tag - p.base; i < uint64(len(p.states)) {
		return p.states[i]
	}
	return open
}

func (p *ackPlanner) set(tag uint64, st state) {
	if tag < p.base {
		if p.strays[tag] = st; st == sent {
			delete(p.strays, tag)
		}
		return
	}
	i := int(tag - p.base)
	for len(p.states) <= i {
		p.states = append(p.states, open)
	}
	if i < p.run { // only held to sent can happen there
		p.runHeld--
	}
	p.states[i] = st
}

// extend moves the end of the run over what has finished.
func (p *ackPlanner) extend(now time.Time) {
	for p.run < len(p.states) && p.states[p.run] != open {
		if p.states[p.run] == held {
			if p.runHeld == 0 {
				p.runSince = now
			}
			p.runHeld++
		}
		p.run++
	}
}

// trim forgets what is settled.
func (p *ackPlanner) trim() {
	n := 0
	for n < p.run && p.states[n] == sent {
		n++
	}
	p.forget(n)
	// An open delivery at the front keeps all later ones. When they have become
	// many, it and its like are kept apart.
	if limit := 8*p.prefetch + 4096; len(p.states) > limit && p.run == 0 {
		half := len(p.states) / 2
		for i, st := range p.states[:half] {
			if st != sent {
				p.strays[p.base+uint64(i)] = st
			}
		}
		p.forget(half)
		p.extend(p.runSince)
	}
}

func (p *ackPlanner) forget(n int) {
	p.states = p.states[n:]
	p.base += uint64(n)
	p.run = max(0, p.run-n)
}
