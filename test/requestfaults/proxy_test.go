package requestfaults

import (
	"net"
	"sync"
	"testing"
	"time"
)

// proxy accepts the connections of one instance to one server.
type proxy struct {
	site    *site
	address string
	other   *proxy // the one for the instance's other server

	mu         sync.Mutex
	down       bool
	clients    map[net.Conn]bool
	lastAnswer time.Time
	lastStall  time.Time
}

// newProxy starts a proxy that calls serve for each connection, and then closes both of its ends.
func newProxy(t *testing.T, s *site, network, server string, serve func(p *proxy, client, server net.Conn)) *proxy {
	t.Helper()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	p := &proxy{site: s, address: listener.Addr().String(), clients: map[net.Conn]bool{}}
	connect := func(client net.Conn) {
		defer p.remove(client)
		if !p.add(client) {
			return
		}
		if to, err := net.Dial(network, server); err == nil {
			defer to.Close()
			serve(p, client, to)
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go connect(client)
		}
	}()
	return p
}

func (p *proxy) add(client net.Conn) (accepted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clients[client] = true
	return !p.down
}

func (p *proxy) remove(client net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.clients, client)
	client.Close()
}

// setDown closes all connections and refuses new ones, or accepts them again.
func (p *proxy) setDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
	if down {
		for client := range p.clients {
			client.Close()
		}
	}
}

// answered notes that the database has answered a request that was sent at that time.
func (p *proxy) answered(sent time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if max(time.Since(p.lastAnswer), time.Since(sent)) > lease/2 {
		p.lastStall = time.Now()
	}
	p.lastAnswer = time.Now()
}

// stalledSince reports whether the instance has gone without the database's answers for long enough to lose a lease.
// It polls several times a second, so only a fault or an overloaded machine can cause that.
func (p *proxy) stalledSince(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastStall.After(t) || time.Since(p.lastAnswer) > lease/2
}
