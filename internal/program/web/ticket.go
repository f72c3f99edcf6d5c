package web

import (
	"crypto/rand"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/peeruid"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// ticketValidFor leaves a browser enough time to start on a busy machine.
const ticketValidFor = 2 * time.Minute

// ticket is a token for a link on a browser's command line, which every user of the machine can read.
type ticket struct {
	text  string
	until time.Time
	used  atomic.Bool
}

func newTicket() *ticket {
	return &ticket{text: rand.Text(), until: time.Now().Add(ticketValidFor)}
}

// redeem reports whether given is the ticket and signs in the sender of r. A refused attempt does not use
// the ticket up, so that another user cannot keep the browser from signing in.
func (t *ticket) redeem(given string, r *http.Request) bool {
	return t != nil && control.IsToken(given, t.text) && time.Now().Before(t.until) && isFromOurUser(r) && !t.used.Swap(true)
}

// isFromOurUser reports whether a process of this user or of root is known to have sent the request.
func isFromOurUser(r *http.Request) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return false
	}
	uid, err := peeruid.Of(r.Context(), local, net.TCPAddrFromAddrPort(remote))
	return err == nil && peeruid.IsOurs(uid)
}
