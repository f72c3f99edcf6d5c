package embedded_test

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http/httptest"
	"os"
	"runtime"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const (
	localUser = 54321
	otherUser = 54322
)

// dialAs opens a socket that belongs to another user.
func dialAs(t *testing.T, uid int, to net.Addr) net.Conn {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("not applicable: only root can act as another user")
	}
	var conn net.Conn
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so no other goroutine runs as that user
		const unchanged = ^uintptr(0)
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, unchanged, uintptr(uid), unchanged); errno != 0 {
			result <- errno
			return
		}
		var err error
		conn, err = net.Dial(to.Network(), to.String())
		_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, unchanged, 0, unchanged) // the main thread does not end
		result <- err
	}()
	if err := <-result; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func logIn(conn net.Conn, user, password string) (*amqp.Connection, error) {
	return amqp.Open(conn, amqp.Config{Vhost: "/", SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}})
}

func TestEveryListenerAdmitsGuestOnlyFromTrustedUsers(t *testing.T) {
	pki := httptest.NewTLSServer(nil) // for its certificate
	defer pki.Close()
	roots := x509.NewCertPool()
	roots.AddCert(pki.Certificate())
	for name, c := range map[string]struct {
		network, address string
		hasTLS           bool
	}{
		"TCP":                  {"tcp", "127.0.0.1:0", false},
		"TLS":                  {"tcp", "127.0.0.1:0", true},
		"Unix socket":          {"unix", "@" + testenv.Name(t), false}, // an abstract socket has no permissions
		"TLS on a Unix socket": {"unix", "@tls" + testenv.Name(t), true},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen(c.network, c.address)
			if err != nil {
				t.Fatal(err)
			}
			if c.hasTLS {
				l = tls.NewListener(l, &tls.Config{Certificates: pki.TLS.Certificates, MinVersion: tls.VersionTLS12})
			}
			serve(t, open(t, embedded.Options{LocalUsers: []int{localUser}}), l)
			guest := func(uid int) (*amqp.Connection, error) {
				conn := dialAs(t, uid, l.Addr())
				if c.hasTLS {
					conn = tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12})
				}
				return logIn(conn, "guest", "guest")
			}
			for _, uid := range []int{0, localUser} {
				conn, err := guest(uid)
				if err != nil {
					t.Fatalf("uid %d: got %v, want a connection", uid, err)
				}
				roundTrip(t, conn)
			}
			_, err = guest(otherUser)
			wantRefusal(t, err, "To admit uid 54322,")
		})
	}
}

func TestOnlyTrustedUsersAreToldTheDirectory(t *testing.T) {
	const secret, hash = "U*U", "$2y$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"
	dir := t.TempDir()
	for property, o := range map[string]embedded.Options{"data_dir": {Dir: dir, AnnounceDir: true}, "state_dir": {Announce: map[string]string{"state_dir": dir}}} {
		o.Users = map[string]embedded.Hash{"ann": hash}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		serve(t, open(t, o), l)
		for uid, want := range map[int]any{0: dir, otherUser: nil} {
			conn, err := logIn(dialAs(t, uid, l.Addr()), "ann", secret)
			if err != nil {
				t.Fatalf("uid %d: got %v, want a connection, because a password admits every user", uid, err)
			}
			if got := conn.Properties[property]; got != want {
				t.Errorf("uid %d: got %s %v, want %v", uid, property, got, want)
			}
			conn.Close()
		}
	}
}
