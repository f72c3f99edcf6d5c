package e2e_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// proxyWithoutBroker returns the address of a server that calls before on each connection, and then closes it.
func proxyWithoutBroker(t *testing.T, before func(*net.TCPConn)) string {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.AcceptTCP(); err == nil; c, err = l.AcceptTCP() {
			before(c)
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}

func readGreeting(c *net.TCPConn) { _, _ = c.Read(make([]byte, 8192)) }

func publishWithSpool(t *testing.T, url, dir string, status int) {
	t.Helper()
	instance.Command(t, nil, "publish", "--spool", "--spool-dir", dir, "--url", url, "--queue", "work", "hello").Want(t, status)
}

func TestSpoolBehindAProxy(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "spool")
	instance.Contains(t, instance.Command(t, nil, "spool", "status", "--spool-dir", dir).Want(t, 0).Stderr, "does not exist")
	reset := func(c *net.TCPConn) {
		readGreeting(c)
		_ = c.SetLinger(0)
	}
	for _, before := range []func(*net.TCPConn){func(*net.TCPConn) {}, readGreeting, reset} {
		address := proxyWithoutBroker(t, before)
		publishWithSpool(t, "amqp://"+address, dir, 0)
		publishWithSpool(t, "amqps://"+address, dir, 0)
	}
	withoutTLS := proxyWithoutBroker(t, func(c *net.TCPConn) {
		readGreeting(c)
		_, _ = c.Write([]byte("AMQP\x00\x00\x09\x01"))
	})
	publishWithSpool(t, "amqps://"+withoutTLS, dir, 3) // a wrong URL is not an outage
	if got := spoolOf(t, dir).Messages; got != 6 {
		t.Errorf("got %d spooled messages, want 6", got)
	}
}

func TestSpoolDropKeepsMessagesThatArriveDuringItsQuestion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	url := "amqp://" + proxyWithoutBroker(t, readGreeting)
	publishWithSpool(t, url, dir, 0)
	tm := inTerminal(t, &instance.App{Dir: dir}, "spool", "drop", "--spool-dir", ".")
	tm.shows("drop 1 message")
	publishWithSpool(t, url, dir, 0)
	tm.press("y\n")
	tm.ended()
	if got := spoolOf(t, dir).Messages; got != 1 {
		t.Errorf("got %d spooled messages, want 1", got)
	}
}

func TestSpoolFlushFailsIfItSkipsADamagedRecord(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	url := "amqp://" + proxyWithoutBroker(t, readGreeting)
	publishWithSpool(t, url, dir, 0)
	files, _ := filepath.Glob(filepath.Join(dir, "*.seg"))
	text, err := os.ReadFile(files[0])
	if err == nil {
		text[len(text)-1]++
		err = os.WriteFile(files[0], text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	flush := []string{"spool", "flush", "--spool-dir", dir, "--url", url}
	instance.Contains(t, instance.Command(t, nil, flush...).Want(t, 1).Stderr, "are damaged", "spool status")
	instance.Command(t, nil, flush...).Want(t, 0)
}
