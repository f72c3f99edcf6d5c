package control_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/control"
	client "github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/magnetest"
)

// TestServe asks a program for its tree and changes what it runs.
func TestServe(t *testing.T) {
	m := magnetest.Start(t, magne.Job[string]{Name: "hello"}.Do(func(context.Context, string) error { return nil }))
	ctx, stop := context.WithCancel(t.Context())
	socket, ended := filepath.Join(t.TempDir(), "s"), make(chan error, 1)
	go func() { ended <- control.Serve(ctx, socket, m.System(), control.Options{Broker: m.Broker()}) }()
	c := client.Client{Socket: socket}
	root, err := c.Tree(ctx)
	// The pools consume slightly before the root has heard that all its children are up.
	for ; errors.Is(err, client.ErrUnreachable) || err == nil && root.State == "starting"; root, err = c.Tree(ctx) {
		select {
		case err := <-ended:
			t.Fatal(err)
		case <-time.After(time.Millisecond):
		}
	}
	if err != nil || root.State != "up" {
		t.Fatal(root, err)
	}
	if _, err := c.Do(ctx, client.Command{Verb: "scale", On: "hello", Workers: 3}); err != nil || m.System().Stats()[0].Size != 3 {
		t.Errorf("scale: %v, %+v", err, m.System().Stats())
	}
	if conf, err := c.Configuration(ctx); err != nil || !conf.SocketOnly {
		t.Errorf("configuration: %+v, %v", conf, err)
	}
	if _, err := c.Do(ctx, client.Command{Verb: "reload"}); !errors.Is(err, client.ErrNotOffered) {
		t.Errorf("reload: %v", err)
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
