package actors

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// brokerStatus is the state of the connection as inspections read it. The broker actor writes it.
type brokerStatus struct {
	reached    atomic.Bool // a session has been opened once
	state      atomic.Pointer[sessionState]
	session    atomic.Pointer[broker.Session]  // the live session, or nil
	sends      atomic.Pointer[sendqueue.Queue] // the broker actor's send queue; set before any session
	reconnects atomic.Int64
	spool      broker.Spool // nil: none
}

// sessionState is a state of the session with the broker.
type sessionState struct {
	tlsFailed bool
	word      string // connecting or connected
	since     time.Time
	address   string    // without a password; "" if it is not known
	err       string    // why there is no connection
	next      time.Time // time of the next connection attempt; zero while one is in progress
}

func (s *brokerStatus) set(st sessionState) {
	if old := s.state.Load(); old != nil && old.word == st.word {
		st.since = old.since
	} else {
		st.since = time.Now()
	}
	s.state.Store(&st)
}

// blocked returns why and since when the broker has been blocking publishers, or zero values.
func (s *brokerStatus) blocked() (reason string, since time.Time) {
	if session := s.session.Load(); session != nil {
		return (*session).Blocked()
	}
	return "", time.Time{}
}

func (s *brokerStatus) inspect(n *supervisor.Node) {
	st := s.state.Load()
	if st == nil || n.State != treenode.Up {
		return
	}
	n.State = st.word
	n.Since = &st.since
	n.Address = st.address
	n.Detail = n.Address
	n.TLSFailed = st.tlsFailed
	if st.err != "" {
		n.LastError = st.err
	}
	if !st.next.IsZero() {
		n.Until = &st.next
	}
	if reason, since := s.blocked(); !since.IsZero() {
		n.Blocked = cmp.Or(reason, "no reason given")
		n.Detail += " blocked: " + n.Blocked
	}
	n.Warnings = append(n.Warnings, s.expiryWarnings()...)
	if s.spool != nil {
		inspectSpool(s.spool, n)
	}
}
