package instance

import (
	"os"
	"path/filepath"
	"testing"
)

// Broker is a running `magne-actors broker` process.
type Broker struct {
	*Process
	Dir, URL string
	Args     []string // its command-line arguments
}

// StartBroker starts a broker and waits until it listens. It uses a temporary directory and a free
// port unless args override them.
func StartBroker(t testing.TB, args ...string) *Broker {
	t.Helper()
	dir, err := os.MkdirTemp("", "e2e-") //nolint:usetesting // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	listen := FreeAddress(t)
	b := &Broker{Dir: dir, URL: "amqp://guest:guest@" + listen + "/"}
	b.Args = append([]string{"broker", "--dir", filepath.Join(dir, "d"), "--listen", listen}, args...)
	b.Again(t)
	return b
}

// Again starts the stopped broker with the same arguments and waits until it listens.
func (b *Broker) Again(t testing.TB) {
	t.Helper()
	b.Process = Spawn(t, b.Dir, nil, nil, b.Args...)
	b.Says("control socket open")
}

// Socket returns the path of the broker's control socket.
func (b *Broker) Socket() string { return filepath.Join(b.Dir, "d", "broker.sock") }
