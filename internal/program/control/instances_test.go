package control

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestInstancesShareTheDefaultSocket starts instances on one path at the same moment, as supervisord
// does, and checks which one each command reaches.
func TestInstancesShareTheDefaultSocket(t *testing.T) {
	dir, err := os.MkdirTemp("", "sockets-") //nolint:usetesting // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "magne.sock")
	var servers sync.WaitGroup
	defer servers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	hello, shop, celery := Origin{Config: "/hello/magne.yaml", Dir: "/hello"}, Origin{Config: "/shop/magne.yaml", Dir: "/shop"}, Origin{Dir: "/celery"}
	for _, o := range []Origin{hello, shop, celery, celery} {
		src := Source{Origin: o, SharedSocket: true, Tree: func() *supervisor.Node { return &supervisor.Node{ID: "root", State: "up"} }}
		servers.Go(func() { _ = Serve(ctx, path, src, nil) })
	}
	testenv.Eventually(t, "four instances answer", func() (bool, any) { return len(Running(ctx, "", path)) == 4, sockets([]string{path}) })

	for ask, want := range map[Origin]Origin{{Config: hello.Config, Dir: "/shop"}: hello, shop: shop, {Dir: "/shop"}: shop} {
		c, _ := Find(ctx, ask, path)
		if s, err := c.Status(ctx); err != nil || s.Origin != want {
			t.Errorf("%v: got %+v, %v, want the instance %v", ask, s, err, want)
		}
	}
	for _, here := range []Origin{hello, shop, celery} {
		c, _ := Find(ctx, Origin{Config: here.Dir + "/new.yaml", Dir: here.Dir}, path)
		if _, err := c.Status(ctx); !errors.Is(err, ErrOtherInstance) || !strings.Contains(err.Error(), here.describe()) {
			t.Errorf("a configuration that is not running: got %v, want ErrOtherInstance for the instance started %s", err, here.describe())
		}
	}
	if _, err := Find(ctx, celery, path); err == nil || strings.Count(err.Error(), "--socket") != 2 {
		t.Errorf("two instances in one directory: got %v, want a list of both", err)
	}

	silent := filepath.Join(dir, "magne-9.sock")
	listener, err := net.Listen("unix", silent)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	servers.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			conn.Close()
		}
	})
	c, err := FindInProject(ctx, "/shop/src", "/shop", path)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := c.Status(ctx); err != nil || s.Origin != shop {
		t.Errorf("beside an instance that does not answer: got %+v, %v, want the instance %v", s, err, shop)
	}
	if c, err := FindInProject(ctx, "/other", "/other", path); err != nil || c.Socket != silent {
		t.Errorf("if no instance answers for the project: got %s, %v, want %s", c.Socket, err, silent)
	}
}
