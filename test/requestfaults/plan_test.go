package requestfaults

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// outage is how long a server stays away in a short outage.
const outage = 400 * time.Millisecond

type kind int

const (
	read kind = iota + 1
	write
	publish
	ack
)

// request is a statement or an AMQP command of an instance.
type request struct {
	kind kind
	name string // such as "INSERT INTO magne_step", "publish to reply" or "ack magne.cancel"
	raw  []byte // for an ack, the delivery
}

// target selects the nth request of a scenario that has the name and contains the text.
type target struct {
	name, text string
	n          int
}

// fault is what happens to a request. In each case, the instance loses the connection.
type fault struct {
	arrives  bool // the server gets the request at once, so that only the answer is lost
	outage   bool // the server is then away for a moment
	cutOff   bool // the instance then has neither server for at least a lease, and until the checkpoint
	repeated bool // the server gets a copy after each later write, and at each checkpoint

	// The request is late by that many requests, or until that checkpoint counted from the fault. At the latest, it
	// arrives at the end of the scenario. For an ack, it is the redelivery that is late.
	requests, checkpoint int
}

func (f fault) late() bool { return !f.cutOff && (f.repeated || f.requests+f.checkpoint > 0) }

func (f fault) String() string {
	lost := "lost"
	if f.arrives {
		lost = "unanswered"
	}
	switch {
	case f.cutOff:
		return fmt.Sprint(lost, ",cut-off-until-checkpoint-", f.checkpoint)
	case f.outage:
		return lost + ",outage"
	case f.repeated:
		return "repeated"
	case f.requests > 0:
		return fmt.Sprint("late-by-", f.requests)
	case f.checkpoint > 0:
		return fmt.Sprint("late-until-checkpoint-", f.checkpoint)
	}
	return lost
}

// seen is a request of a scenario, and the number of checkpoints before it.
type seen struct {
	target
	kind        kind
	checkpoints int
}

// plan counts the requests of one case, and injects its fault.
type plan struct {
	id     string // a part of all job ids of the case
	target target
	fault  fault
	logf   func(format string, args ...any)

	mu          sync.Mutex // also held while a late request is delivered, so that no answer overtakes it
	requests    []seen
	counts      map[string]int
	matches     int
	checkpoints int
	ended       bool
	fired       bool
	remaining   fault         // its distances count down
	pending     func()        // delivers the late request, or ends the time of being cut off
	done        chan struct{} // closed when the late request is no longer needed
}

// belongs reports whether a request is the case's own. Polls and the messages of the fleet are not.
func (p *plan) belongs(r request) bool {
	switch {
	case r.kind == 0:
		return false
	case r.name == "publish to reply", r.name == "UPDATE magne_suspended", r.name == "INSERT INTO magne_start":
		return true
	case r.kind == write && bytes.Contains(r.raw, []byte(pausedQueue)):
		return true
	}
	return bytes.Contains(r.raw, []byte(p.id))
}

// see counts a request if it belongs to the case, and reports whether it is the one to fail. p may be nil.
func (p *plan) see(r request) (counted, fails bool) {
	if p == nil || !p.belongs(r) {
		return false, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts[r.name]++
	p.logf("  %s #%d", r.name, p.counts[r.name])
	if p.ended {
		return false, false
	}
	p.requests = append(p.requests, seen{target{name: r.name, n: p.counts[r.name]}, r.kind, p.checkpoints})
	if r.name != p.target.name || !bytes.Contains(r.raw, []byte(p.target.text)) {
		return true, false
	}
	p.matches++
	if p.matches != p.target.n {
		return true, false
	}
	p.fired = true
	p.logf("FAULT %v: %.300s", p.fault, printable(r.raw[max(0, len(r.raw)-300):]))
	return true, true
}

func printable(raw []byte) string {
	return strings.Join(strings.FieldsFunc(string(raw), func(r rune) bool { return r <= ' ' || r > '~' }), " ")
}

// inject applies the fault to a request, which send passes to the server. It blocks while the request is late.
func (p *plan) inject(through *proxy, client net.Conn, send func()) {
	if p.fault.arrives {
		send()
	}
	switch {
	case p.fault.cutOff:
		through.setDown(true)
		through.other.setDown(true)
		expired := time.After(lease + time.Second)
		p.hold(func() {
			<-expired
			through.setDown(false)
			through.other.setDown(false)
		})
	case p.fault.outage:
		through.setDown(true)
		time.AfterFunc(outage, func() { through.setDown(false) })
	case p.fault.late():
		p.hold(send)
		client.Close()
		<-p.done
	}
}

// hold calls release when the fault's distance is reached.
func (p *plan) hold(release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remaining = p.fault
	p.pending = release
	p.releaseIf(p.ended)
}

// releaseIf reports whether it has released something. The caller holds mu.
func (p *plan) releaseIf(due bool) bool {
	if !due || p.pending == nil {
		return false
	}
	p.pending()
	p.logf("RELEASED")
	if !p.fault.repeated || p.ended {
		p.pending = nil
	}
	return true
}

// passed is called when the server has a counted request, and before the instance has the answer.
func (p *plan) passed(r request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remaining.requests--
	p.releaseIf(p.remaining.requests == 0 || p.fault.repeated && r.kind == write)
}

// checkpoint notes a checkpoint, and reports whether it has released something.
func (p *plan) checkpoint(last bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.checkpoints++
	p.remaining.checkpoint--
	p.ended = last
	return p.releaseIf(p.remaining.checkpoint == 0 || p.fault.repeated || last)
}

// result returns the requests so far, and whether the fault was injected.
func (p *plan) result() (requests []seen, fired bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.requests), p.fired
}

// hasCutOff reports whether an instance is still cut off, and so cannot become idle.
func (p *plan) hasCutOff() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fault.cutOff && p.pending != nil
}
