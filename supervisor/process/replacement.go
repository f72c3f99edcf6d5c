package process

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// replacement is a change of the current worker that is under way.
type replacement struct {
	requests []*request // who waits for it
}

// request is an operator's Recycle or, with options, Replace.
type request struct {
	opts *Options
	done chan error // buffered, gets one
}

var (
	errEnding     = errors.New("the worker is stopping")
	errSuperseded = errors.New("another replacement came before it was done")
	errForgone    = errors.New("nobody waits for the replacement any more")
	errEarlyBye   = errors.New("it asked to be replaced before it had done a task")
)

// recycle replaces a worker that is worn out, unless a replacement is under way or has
// failed a moment ago.
func (m *machine) recycle(w *worker, wornOut bool) {
	if !wornOut || w != m.current || w.leaving || m.ending || m.next != nil || m.now.Before(m.retryAt) {
		return
	}
	if w.opts.Recycle.Strict {
		w.leave() // its death starts the next one
		return
	}
	m.startNext(m.opts)
}

// startNext starts the worker that will take over.
func (m *machine) startNext(o *Options, requests ...*request) {
	m.replace = &replacement{requests}
	m.next = m.spawn(o)
}

// onRequest is an operator's wish for a new worker. A recycling joins one that is
// under way; new options supersede one, unless that has new options too.
func (m *machine) onRequest(r *request) {
	switch {
	case m.ending:
		m.do(effReply{r, errEnding})
		return
	case m.replace != nil && r.opts == nil:
		m.replace.requests = append(m.replace.requests, r)
		return
	case m.replace != nil:
		m.cancelReplacement(errSuperseded)
	}
	m.startNext(cmp.Or(r.opts, m.opts), r)
}

// onRequestCancelled ends a replacement that nobody waits for any more.
func (m *machine) onRequestCancelled(r *request) {
	if m.replace == nil || len(m.replace.requests) != 1 || m.replace.requests[0] != r {
		return
	}
	m.cancelReplacement(errForgone)
}

// cancelReplacement ends a replacement that is under way. The current worker stays.
func (m *machine) cancelReplacement(err error) {
	r, w := m.replace, m.next
	m.replace, m.next = nil, nil
	if w != nil {
		w.leave()
	}
	if r != nil {
		m.reply(r, err)
	}
}

// takeOver makes the next worker the current one.
func (m *machine) takeOver() {
	old := m.current
	m.current, m.next = m.next, nil
	m.do(effCurrent{m.current.key})
	old.leave()
	m.do(effReady{})
	m.completed(m.current)
}

// completed is called when the current worker is ready.
func (m *machine) completed(w *worker) {
	r := m.replace
	if r == nil || m.next != nil { // the replacement is still starting
		return
	}
	m.replace, m.retryAt = nil, time.Time{}
	if m.opts != w.opts {
		m.opts = w.opts
		m.do(effCommit{w.opts})
	}
	m.reply(r, nil)
}

// failed is called when the next worker has died. The current one stays.
func (m *machine) failed(err error) {
	r := m.replace
	m.replace, m.retryAt = nil, m.now.Add(retryPace)
	m.reply(r, fmt.Errorf("the new worker did not get ready, the old one stays: %w", err))
}

func (m *machine) reply(r *replacement, err error) {
	for _, req := range r.requests {
		m.do(effReply{req, err})
	}
}

// onBye lets a worker go that asks for it, and starts its successor at once. A worker
// that asks before it has had a task counts as failed: its successors might all do the
// same, for ever.
func (m *machine) onBye(w *worker) {
	if w.leaving || w.phase != ready || m.stopping {
		return
	}
	w.leave()
	if w.done == 0 && w.tasks.empty() {
		w.asked = false
		w.err = errEarlyBye
		return
	}
	if w == m.current && m.next == nil && !m.ending {
		m.startNext(m.opts)
	}
}
