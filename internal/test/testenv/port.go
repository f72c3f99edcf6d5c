package testenv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// FreePort returns a random unused TCP port on 127.0.0.1. The port is below Linux's ephemeral range
// (32768 and up), so an outgoing connection cannot take it while a server restarts. Two callers get
// the same port with a probability of 1 in 20,000.
func FreePort() (int, error) {
	const lowest, beyond = 12_000, 32_000
	var failed error
	for range 100 {
		port := lowest + rand.IntN(beyond-lowest)
		l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err == nil {
			return port, l.Close()
		}
		failed = err
	}
	return 0, errors.Join(fmt.Errorf("testenv: no free port from %d to %d", lowest, beyond-1), failed)
}

// FreeAddress returns "127.0.0.1:PORT" with a port from [FreePort].
func FreeAddress() (string, error) {
	port, err := FreePort()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), err
}
