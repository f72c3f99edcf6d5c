package main

import (
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func TestTheDelaysOfSeveralChunksDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		began := time.Now()
		copyDelayed(&got, iotest.OneByteReader(strings.NewReader("in order")), roundTrip)
		if took := time.Since(began); got.String() != "in order" || took != roundTrip {
			t.Errorf("got %q after %v, want the whole text after %v", got.String(), took, roundTrip)
		}
	})
}

func TestWorkersReachPostgresThroughTheProxy(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, err := os.MkdirTemp("", "pg") //nolint:usetesting // the path of t.TempDir can be too long for a socket
	check(err)
	defer os.RemoveAll(dir)
	listener, err := net.Listen("unix", filepath.Join(dir, ".s.PGSQL.7"))
	check(err)
	defer listener.Close()
	env, err := distantVariables(t.Context(), []string{"N=1", "STORE=postgres://magne@/postgres?host=" + dir + "&port=7&dbname=a"})
	check(err)
	u, err := url.Parse(strings.TrimPrefix(env[1], "STORE="))
	check(err)
	if env[0] != "N=1" || u.RawQuery != "dbname=a&sslmode=disable" {
		t.Errorf("got %q, want only another address", env)
	}
	client, err := net.Dial("tcp", u.Host)
	check(err)
	defer client.Close()
	server, err := listener.Accept()
	check(err)
	began := time.Now()
	_, err = io.WriteString(server, "reply")
	check(err)
	check(server.Close())
	got, err := io.ReadAll(client)
	check(err)
	if took := time.Since(began); string(got) != "reply" || took < roundTrip {
		t.Errorf("got %q after %v, want the reply after at least %v", got, took, roundTrip)
	}
}
