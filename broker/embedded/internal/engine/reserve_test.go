package engine_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// openOnFullDisk opens a directory on a disk that has no room for the reserve file, but some for writes.
func openOnFullDisk(t *testing.T, dir string) *engine.Engine {
	t.Helper()
	e := open(t, engine.Options{Dir: dir, Fault: func(op store.Op, _ string) error {
		if op == store.OpAllocate {
			return syscall.ENOSPC
		}
		return nil
	}})
	testenv.Eventually(t, "publishers are blocked", func() bool { return e.Stats().Blocked != "" })
	return e
}

func TestDeclarationsUseAPartOfTheReserve(t *testing.T) {
	dir := t.TempDir()
	e := openOnFullDisk(t, dir)
	c := connect(t, e)
	c.declare("q", nil)
	c.must(e.DeclareExchange(engine.ExchangeSpec{Name: "x", Type: "direct", Durable: true}, false))
	bind := func(i int) error {
		return e.BindQueue(c.owner, "q", "x", fmt.Sprint(i), wire.Table{"a": strings.Repeat("x", 100_000)})
	}
	for i := range 10 {
		c.must(bind(i))
	}
	refused(t, bind(10), "506 cannot bind to exchange 'x' in vhost '/': no space left on disk")

	c = connect(t, crash(t, dir, engine.Options{}))
	c.send("x", "9", persistent, "bound")
	c.expectQueue("q", "bound")
}

func TestAFullDiskNamesTheQueuesOfTheOldestSegment(t *testing.T) {
	dir := t.TempDir()
	e := open(t, engine.Options{Dir: dir})
	c := connect(t, e)
	c.declare("empty", nil)
	c.declare("small", nil)
	c.declare("urgent", wire.Table{"x-max-priority": int32(1)})
	c.publish("small", "a")
	for priority := range uint8(2) {
		c.send("", "urgent", wire.Properties{DeliveryMode: wire.Persistent, Priority: priority}, strings.Repeat("x", 1000))
	}
	c.confirmed()
	c.close()
	c.must(e.Close())

	e = openOnFullDisk(t, dir)
	testenv.Eventually(t, "the queues are named once, the largest first", func() (bool, any) {
		got := e.OldestSegmentQueues()
		return cmp.Equal(got, []string{"urgent", "small"}), got
	})
}
