package sendqueue

import "sync"

// mailbox is what the owner is told. To post never blocks: sessions and the spool are
// promised that. After the end of the owner's goroutine whoever posts does its work:
// the last answers of a session decide about copies in the spool.
type mailbox struct {
	wake  chan struct{} // capacity 1
	after func()        // called after what was posted is done

	mu    sync.Mutex
	list  []func()
	state mailboxState
}

type mailboxState uint8

const (
	attended   mailboxState = iota // somebody takes what is posted, or will
	unattended                     // whoever posts takes it
	failed                         // nobody does
)

func newMailbox(after func()) *mailbox {
	return &mailbox{wake: make(chan struct{}, 1), after: after}
}

// post has the owner call f. It returns false when there is none any more.
func (m *mailbox) post(f func()) bool {
	m.mu.Lock()
	state := m.state
	if state != failed {
		m.list = append(m.list, f)
	}
	if state == unattended {
		m.state = attended
	}
	m.mu.Unlock()
	switch state {
	case attended:
		select {
		case m.wake <- struct{}{}:
		default:
		}
	case unattended:
		m.leave()
	case failed:
	}
	return state != failed
}

// take returns what was posted, in its order; spare becomes the next list.
func (m *mailbox) take(spare []func()) []func() {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := m.list
	m.list = spare[:0]
	return list
}

// leave does what is left, and has whoever posts do the rest.
func (m *mailbox) leave() {
	for {
		m.mu.Lock()
		list := m.list
		m.list = nil
		if len(list) == 0 {
			m.state = unattended
		}
		m.mu.Unlock()
		if len(list) == 0 {
			return
		}
		for _, f := range list {
			f()
		}
		m.after()
	}
}

// fail drops what is left.
func (m *mailbox) fail() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.list = failed, nil
}
