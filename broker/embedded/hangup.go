package embedded

import (
	"net"
	"syscall"
)

// hungUp reports whether the client has closed its side of the connection. It does not read, so it
// also works while unread data is waiting in the socket. Where the system cannot tell, it reports
// false; the broker then notices the disconnect when writing a heartbeat fails.
func hungUp(nc net.Conn) (gone bool) {
	switch nc := withoutTLS(nc).(type) {
	case *pipe:
		return nc.hungUp()
	case syscall.Conn:
		raw, err := nc.SyscallConn()
		if err != nil {
			return false
		}
		err = raw.Control(func(fd uintptr) { gone = peerClosed(fd) })
		return gone || err != nil // an error means that the broker has closed the socket
	}
	return false
}

// withoutTLS returns the connection that a TLS connection runs on, or else nc.
func withoutTLS(nc net.Conn) net.Conn {
	if secure, ok := nc.(interface{ NetConn() net.Conn }); ok {
		return secure.NetConn()
	}
	return nc
}
