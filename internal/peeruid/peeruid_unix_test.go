//go:build unix

package peeruid

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// connectAs starts a client as another user, and returns the server's end of its connection.
func connectAs(t *testing.T, uid uint32) net.Conn {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("not applicable: only root can start a process as another user")
	}
	l, port := listen(t, "127.0.0.1:0")
	cmd := exec.CommandContext(t.Context(), testenv.Program(t, "bash"), "-c", "read </dev/tcp/127.0.0.1/"+port)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	return accept(t, l)
}

func TestTheOwnerIsTheClientsUser(t *testing.T) {
	eachLookup(t, func(t *testing.T, find lookup) {
		for _, want := range []int{54321, 65534} {
			server := connectAs(t, uint32(want))
			if uid, err := find(t.Context(), server.LocalAddr(), server.RemoteAddr()); uid != want || err != nil || IsOurs(uid) {
				t.Errorf("got %d, %v, want %d", uid, err, want)
			}
		}
	})
}

func TestAnUnprivilegedLsofFindsOnlyItsOwnUser(t *testing.T) {
	testenv.Integration(t)
	if runtime.GOOS != "linux" {
		t.Skip("not applicable: only Linux has setpriv")
	}
	own := connectAs(t, 54321)
	other := connectAs(t, 54322)
	program := filepath.Join(t.TempDir(), "lsof")
	script := fmt.Sprintf("#!/bin/sh\nexec %s --reuid 54321 --regid 54321 --clear-groups %s \"$@\"\n", testenv.Program(t, "setpriv"), testenv.Program(t, "lsof"))
	if err := os.WriteFile(program, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	if uid, err := withLsof(program)(t.Context(), own.LocalAddr(), own.RemoteAddr()); uid != 54321 || err != nil {
		t.Errorf("its own user: got %d, %v, want 54321", uid, err)
	}
	if uid, err := withLsof(program)(t.Context(), other.LocalAddr(), other.RemoteAddr()); err == nil {
		t.Errorf("another user: got uid %d, want an error", uid)
	}
}

func TestLsofThatHangsIsKilled(t *testing.T) {
	_, server := connect(t, "127.0.0.1:0", "127.0.0.1")
	program := filepath.Join(t.TempDir(), "lsof")
	if err := os.WriteFile(program, []byte("#!/bin/sh\nexec /bin/sleep 3600\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := withLsof(program)(ctx, server.LocalAddr(), server.RemoteAddr()); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want %v", err, context.DeadlineExceeded)
	}
}

// Java connects in this way.
func TestAnIPv6SocketThatConnectsToAnIPv4Address(t *testing.T) {
	eachLookup(t, func(t *testing.T, find lookup) {
		l, port := listen(t, "127.0.0.1:0")
		fd, err := syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM, 0)
		if err != nil {
			t.Skipf("not applicable: no IPv6: %v", err)
		}
		defer func() { _ = syscall.Close(fd) }()
		to := &syscall.SockaddrInet6{Addr: netip.MustParseAddr("127.0.0.1").As16()}
		to.Port, _ = strconv.Atoi(port)
		if err := syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, 0); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Connect(fd, to); err != nil {
			t.Fatal(err)
		}
		server := accept(t, l)
		if uid, err := find(t.Context(), server.LocalAddr(), server.RemoteAddr()); uid != os.Geteuid() || err != nil {
			t.Errorf("got %d, %v, want %d", uid, err, os.Geteuid())
		}
	})
}

func TestOfUnix(t *testing.T) {
	t.Chdir(t.TempDir()) // its path may be too long for a socket
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", "s")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "unix", "s")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server := accept(t, l).(*net.UnixConn)
	if uid, err := OfUnix(server); uid != os.Geteuid() || err != nil {
		t.Errorf("open: got %d, %v, want %d", uid, err, os.Geteuid())
	}
	server.Close()
	if uid, err := OfUnix(server); err == nil {
		t.Errorf("closed: got uid %d, want an error", uid)
	}
}
