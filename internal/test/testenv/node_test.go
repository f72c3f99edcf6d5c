package testenv_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestAFailedBootLeavesNoData(t *testing.T) {
	testenv.Extended(t)
	parent := t.TempDir()
	t.Setenv("TMPDIR", parent)
	address, err := testenv.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	// RabbitMQ opens its listeners last, so the first boot writes its data before it fails.
	taken, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	var retried atomic.Bool
	go func() {
		waitForSecondBoot(t.Context(), parent)
		retried.Store(true)
		taken.Close()
	}()

	fmt.Fprintln(os.Stderr, t.Name(), "expects the next boot to fail")
	testenv.Private(t, testenv.Options{Config: "listeners.tcp.2 = " + address})
	if !retried.Load() {
		t.Error("the first boot succeeded, want a second one")
	}
	if got, _ := filepath.Glob(filepath.Join(parent, "*/data/*/quorum/*/names.dets")); len(got) != 1 {
		t.Errorf("got %q, want the data of one node", got)
	}
}

// waitForSecondBoot returns when two nodes have been started under parent, or when ctx ends.
func waitForSecondBoot(ctx context.Context, parent string) {
	tick := time.NewTicker(testenv.PollInterval)
	defer tick.Stop()
	pids := map[string]bool{}
	for len(pids) < 2 && ctx.Err() == nil {
		<-tick.C
		files, _ := filepath.Glob(filepath.Join(parent, "*", "node.pid"))
		for _, file := range files {
			if pid, err := os.ReadFile(file); err == nil {
				pids[string(pid)] = true
			}
		}
	}
}
