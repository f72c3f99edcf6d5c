package embedded

import (
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// loginCost is the average interval between wrong passwords that one address is allowed.
	loginCost = time.Second
	// freeLogins is how many wrong passwords an address may send before its logins are delayed.
	freeLogins = 5
	// maxLoginAddresses limits the addresses that are tracked separately. Further ones share one limit.
	maxLoginAddresses = 4096
)

// loginLimit is a rate limit on failed logins for each client address. The delay comes before the
// password is checked, so a client gains nothing by disconnecting. The zero value is ready to use.
type loginLimit struct {
	mu   sync.Mutex
	paid map[netip.Prefix]time.Time // when each address will have waited loginCost for each failure
}

// key returns the entry for a TCP client. An IPv6 host usually has a whole /64. The caller holds mu.
func (l *loginLimit) key(from *net.TCPAddr) netip.Prefix {
	ip := from.AddrPort().Addr().Unmap()
	key, _ := ip.Prefix(min(ip.BitLen(), 64)) // fails only for a length beyond the address
	if _, known := l.paid[key]; !known && len(l.paid) >= maxLoginAddresses {
		return netip.Prefix{}
	}
	return key
}

// delay returns how long a login from the address has to wait.
func (l *loginLimit) delay(from net.Addr, now time.Time) time.Duration {
	tcp, ok := from.(*net.TCPAddr)
	if !ok {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if paid := l.paid[l.key(tcp)]; paid.After(now) {
		return max(0, paid.Sub(now)-freeLogins*loginCost)
	}
	return 0
}

// failed counts a wrong password from the address.
func (l *loginLimit) failed(from net.Addr, now time.Time) {
	tcp, ok := from.(*net.TCPAddr)
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paid == nil {
		l.paid = map[netip.Prefix]time.Time{}
	}
	if len(l.paid) >= maxLoginAddresses {
		maps.DeleteFunc(l.paid, func(_ netip.Prefix, paid time.Time) bool { return paid.Before(now) })
	}
	key := l.key(tcp)
	if paid := l.paid[key]; paid.After(now) {
		now = paid
	}
	l.paid[key] = now.Add(loginCost)
}

// awaitLoginTurn waits until the client's address may try a password. It returns false if the
// handshake would time out first, or if the connection is closed.
func (c *conn) awaitLoginTurn() bool {
	for {
		wait := c.b.auth.limit.delay(c.nc.RemoteAddr(), time.Now())
		if wait == 0 {
			return true
		}
		if time.Since(c.since)+wait > c.b.o.Limits.Handshake {
			return false
		}
		select {
		case <-time.After(wait):
		case <-c.stop:
			return false
		}
	}
}
