package web

import (
	"context"
	"net"
	"strconv"
)

// FirstPort is the usual port of the web UI.
const FirstPort = 9671

// LocalAddress returns the loopback address with that port.
func LocalAddress(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// ReserveAddress returns the first free address for the web UI, so that several instances can run on
// one machine. If it finds none, the instance reports that the first one is in use.
//
// The web UI listens only after the program has been loaded. Holding the UDP port with the same number
// keeps an instance that starts meanwhile from choosing the same address.
func ReserveAddress(ctx context.Context, firstPort int) (address string, release func()) {
	var network net.ListenConfig
	for port := firstPort; port < firstPort+20; port++ {
		reservation, err := network.ListenPacket(ctx, "udp", LocalAddress(port))
		if err != nil {
			continue
		}
		release = func() { _ = reservation.Close() }
		l, err := network.Listen(ctx, "tcp", LocalAddress(port))
		if err == nil && l.Close() == nil {
			return LocalAddress(port), release
		}
		release()
	}
	return LocalAddress(firstPort), func() {}
}
