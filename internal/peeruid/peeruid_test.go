package peeruid

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

type lookup func(ctx context.Context, local, remote net.Addr) (int, error)

// eachLookup runs a test with this system's lookup, and with lsof.
func eachLookup(t *testing.T, test func(t *testing.T, find lookup)) {
	t.Run("system", func(t *testing.T) { test(t, Of) })
	t.Run("lsof", func(t *testing.T) {
		testenv.Integration(t)
		test(t, withLsof(testenv.Program(t, "lsof")))
	})
}

func withLsof(program string) lookup {
	return func(ctx context.Context, local, remote net.Addr) (int, error) {
		return askLsof(ctx, program, netip.MustParseAddrPort(remote.String()), netip.MustParseAddrPort(local.String()))
	}
}

func listen(t testing.TB, address string) (l net.Listener, port string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	if err != nil && strings.HasPrefix(address, "[") {
		t.Skipf("not applicable: no IPv6: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return l, port
}

func accept(t testing.TB, l net.Listener) net.Conn {
	t.Helper()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return server
}

func connect(t testing.TB, address, host string) (client, server net.Conn) {
	t.Helper()
	l, port := listen(t, address)
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", net.JoinHostPort(host, port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client, accept(t, l)
}

func TestOnlyAnOpenSocketHasAnOwner(t *testing.T) {
	eachLookup(t, func(t *testing.T, find lookup) {
		for _, c := range []struct{ name, listen, host string }{
			{"IPv4", "127.0.0.1:0", "127.0.0.1"},
			{"IPv6", "[::1]:0", "::1"},
			{"IPv4 to a listener for both", ":0", "127.0.0.1"},
		} {
			t.Run(c.name, func(t *testing.T) {
				client, server := connect(t, c.listen, c.host)
				if uid, err := find(t.Context(), server.LocalAddr(), server.RemoteAddr()); uid != os.Geteuid() || err != nil {
					t.Errorf("open: got %d, %v, want %d", uid, err, os.Geteuid())
				}
				client.Close()
				_, _ = io.Copy(io.Discard, server)
				if uid, err := find(t.Context(), server.LocalAddr(), server.RemoteAddr()); err == nil {
					t.Errorf("closed: got uid %d, want an error", uid)
				}
			})
		}
	})
}

func TestAListenerOnTheClientsPortIsNotTheOwner(t *testing.T) {
	eachLookup(t, func(t *testing.T, find lookup) {
		server, _ := listen(t, "127.0.0.1:0")
		other, _ := listen(t, "127.0.0.1:0")
		if uid, err := find(t.Context(), server.Addr(), other.Addr()); err == nil {
			t.Errorf("got uid %d, want an error", uid)
		}
	})
}

func TestOtherAddressesHaveNoOwner(t *testing.T) {
	local := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
	for _, remote := range []net.Addr{nil, &net.UnixAddr{}, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 2}, local} {
		if uid, err := Of(t.Context(), local, remote); !errors.Is(err, ErrUnknown) || IsOurs(uid) {
			t.Errorf("%v: got %d, %v, want ErrUnknown", remote, uid, err)
		}
	}
}

func TestOwnerInListing(t *testing.T) {
	const (
		serverEnd = "p1\nu501\nf7\nn127.0.0.1:5672->127.0.0.1:50000\n"
		clientEnd = "f3\nn127.0.0.1:50000->127.0.0.1:5672\n"
	)
	for name, c := range map[string]struct {
		listing string
		want    int
	}{
		"both ends":             {serverEnd + "p2\nu502\n" + clientEnd, 502},
		"only the server's end": {serverEnd, -1},
		"nothing":               {"", -1},
		"another server":        {"p2\nu501\nn127.0.0.1:50000->127.0.0.1:56720\n", -1},
		"another address":       {"p2\nu501\nn127.0.0.2:50000->127.0.0.1:5672\n", -1},
		"a forked client":       {"p2\nu502\n" + clientEnd + "p3\nu502\n" + clientEnd, 502},
		"two users":             {"p2\nu502\n" + clientEnd + "p3\nu0\n" + clientEnd, -1},
		"no uid":                {serverEnd + "p2\n" + clientEnd, -1},
		"a mapped address":      {"p2\nu502\nn[::ffff:127.0.0.1]:50000->[::ffff:127.0.0.1]:5672\n", 502},
		"a compatible address":  {"p2\nu502\nn[::127.0.0.1]:50000->[::127.0.0.1]:5672\n", 502},
	} {
		got, err := ownerInListing(c.listing, netip.MustParseAddrPort("127.0.0.1:50000"), netip.MustParseAddrPort("127.0.0.1:5672"))
		if got != c.want || (err != nil) != (c.want < 0) {
			t.Errorf("%s: got %d, %v, want %d", name, got, err, c.want)
		}
	}
}

func TestLsofThatDoesNotRunIsAnError(t *testing.T) {
	_, server := connect(t, "127.0.0.1:0", "127.0.0.1")
	find := withLsof(filepath.Join(t.TempDir(), "lsof"))
	if _, err := find(t.Context(), server.LocalAddr(), server.RemoteAddr()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("missing: got %v, want %v", err, os.ErrNotExist)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := find(ended, server.LocalAddr(), server.RemoteAddr()); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: got %v, want %v", err, context.Canceled)
	}
}

func BenchmarkOf(b *testing.B) {
	_, server := connect(b, "127.0.0.1:0", "127.0.0.1")
	for b.Loop() {
		if _, err := Of(b.Context(), server.LocalAddr(), server.RemoteAddr()); err != nil {
			b.Fatal(err)
		}
	}
}
