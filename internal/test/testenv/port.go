package testenv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
	"syscall"
)

// reservations keeps the UDP sockets reachable, so that the garbage collector does not close them.
var reservations sync.Map

// FreePort returns a random unused TCP port on 127.0.0.1. The port is below Linux's ephemeral range
// (32768 and up), so an outgoing connection cannot take it while a server restarts. Until this
// process exits, no other call returns the same port, not even in another process.
func FreePort() (int, error) {
	const lowest, beyond = 12_000, 32_000
	var err error
	for range 100 {
		port := lowest + rand.IntN(beyond-lowest)
		if err = reserve(port); err == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("testenv: no free port from %d to %d: %w", lowest, beyond-1, err)
}

// reserve fails if the TCP port is reserved or in use. It binds the UDP port with the same number as
// a lock, because all processes see that lock and a server can still bind the TCP port.
func reserve(port int) error {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	lock, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	if err := checkUnused(address); err != nil {
		return errors.Join(err, lock.Close())
	}
	reservations.Store(port, lock)
	return nil
}

// checkUnused opens and closes a TCP listener.
func checkUnused(address string) error {
	// ForkLock prevents a fork while the listener is open, because the child would keep it open until
	// exec. On macOS, net.Listen takes ForkLock itself, and taking it twice can deadlock.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}

// FreeAddress returns "127.0.0.1:PORT" with a port from [FreePort].
func FreeAddress() (string, error) {
	port, err := FreePort()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), err
}
