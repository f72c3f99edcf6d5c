package engine_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
	"github.com/magne-actors/magne-actors/internal/filesys"
	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

// quotaDisk does not tell how much space is left.
type quotaDisk struct{ *simdisk.Disk }

func (quotaDisk) Space(string) (free, total int64) { return 1 << 40, 1 << 40 }

func TestMessageThatDoesNotFitLeavesOtherSendersAlone(t *testing.T) {
	for name, c := range map[string]struct {
		view      func(*simdisk.Disk) filesys.FS
		maxPauses int64
	}{
		"a small disk": {func(d *simdisk.Disk) filesys.FS { return d }, 1},
		"a quota":      {func(d *simdisk.Disk) filesys.FS { return quotaDisk{d} }, 15},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := simdisk.New()
				disk.SetCapacity(40 << 10)
				var pauses atomic.Int64
				onBlocked := func(reason string) {
					if reason != "" {
						pauses.Add(1)
					}
				}
				client := connect(t, open(t, engine.Options{Dir: "data", FS: c.view(disk), ReserveBytes: 16 << 10, OnBlocked: onBlocked}))
				client.declare("work", nil)
				client.publish("work", strings.Repeat("x", 50<<10))
				<-time.After(time.Hour)
				if got := pauses.Load(); got > c.maxPauses {
					t.Errorf("got %d pauses of senders in an hour, want at most %d", got, c.maxPauses)
				}
				disk.SetCapacity(0)
				<-time.After(11 * time.Minute)
				rebooted := connect(t, open(t, engine.Options{Dir: "data", FS: disk.AfterReboot()}))
				if got := len(rebooted.drain("work")); got != 1 {
					t.Errorf("got %d stored messages after space has returned, want 1", got)
				}
			})
		})
	}
}

func TestDeadLetterThatDoesNotFitKeepsItsQueueUntilItIsWrittenAtClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simdisk.New()
		disk.SetCapacity(90 << 10)
		options := engine.Options{Dir: "data", FS: quotaDisk{disk}, ReserveBytes: 16 << 10}
		options.Limits.TransientBytes = 20 << 10 // the unwritten dead letter exceeds it, but the disk is the cause
		c := connect(t, open(t, options))
		c.declare("dead", nil)
		c.declare("source", toDead)
		c.publish("source", strings.Repeat("x", 50<<10))
		c.confirmed()
		_, err := c.ch.Get("source", false, c.Deliver)
		c.must(err)
		c.must(c.ch.Nack(0, true, false))
		<-time.After(time.Minute)
		if _, err := c.e.DeleteQueue(c.owner, "source", false, false); err == nil || !strings.Contains(err.Error(), "next queue (low on disk)") {
			t.Errorf("got %v, want the deletion to be refused", err)
		}
		disk.SetCapacity(0)
		c.must(c.e.Close())
		rebooted := connect(t, open(t, engine.Options{Dir: "data", FS: disk.AfterReboot()}))
		if got := len(rebooted.drain("dead")); got != 1 {
			t.Errorf("got %d stored dead letters, want 1", got)
		}
	})
}

var toDead = wire.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}

func TestADeclarationCancelsAPostponedAutoDelete(t *testing.T) {
	for _, passive := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			disk := simdisk.New()
			disk.SetCapacity(90 << 10)
			c := connect(t, open(t, engine.Options{Dir: "data", FS: disk, ReserveBytes: 16 << 10}))
			spec := engine.QueueSpec{Name: "source", Durable: true, AutoDelete: true, Args: toDead}
			c.declare("dead", nil)
			c.declareSpec(spec)
			c.publish("source", strings.Repeat("x", 50<<10))
			c.confirmed()
			c.consume("source", "c")
			c.must(c.ch.Nack(0, true, false))
			<-time.After(time.Minute)
			c.ch.Cancel("c")
			<-time.After(time.Minute)
			_, err := c.e.DeclareQueue(c.owner, spec, passive)
			c.must(err)
			c.publish("source", "new job")
			c.confirmed()
			disk.SetCapacity(0)
			<-time.After(time.Minute)
			c.expectQueue("source", "new job")
		})
	}
}

func TestMessageThatDoesNotFitLeavesTheDeletionOfOtherQueuesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simdisk.New()
		disk.SetCapacity(60 << 10)
		c := connect(t, open(t, engine.Options{Dir: "data", FS: disk, ReserveBytes: 16 << 10}))
		c.declare("dead", nil)
		c.declare("large", nil)
		c.publish("large", strings.Repeat("x", 70<<10))
		<-time.After(time.Minute)
		for range 20 {
			c.declare("other", toDead)
			c.publish("other", "small")
			synctest.Wait()
			_, err := c.ch.Get("other", false, c.Deliver)
			c.must(err)
			c.must(c.ch.Nack(0, true, false))
			_, err = c.e.DeleteQueue(c.owner, "other", false, false)
			c.must(err)
		}
		if got := len(c.drain("dead")); got != 20 {
			t.Errorf("got %d dead letters, want 20", got)
		}
	})
}

func TestCloseWritesASmallerMessageAlthoughALargerOneDoesNotFit(t *testing.T) {
	for _, wait := range []time.Duration{30 * time.Second, 100 * time.Second, 400 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			disk := simdisk.New()
			disk.SetCapacity(4 << 20)
			c := connect(t, open(t, engine.Options{Dir: "data", FS: quotaDisk{disk}, ReserveBytes: 16 << 10}))
			c.declare("larger", nil)
			c.declare("smaller", nil)
			c.publish("larger", strings.Repeat("x", 12<<20))
			<-time.After(20 * time.Second)
			c.publish("smaller", strings.Repeat("x", 5<<20))
			<-time.After(wait)
			disk.SetCapacity(8 << 20)
			c.must(c.e.Close())
			rebooted := connect(t, open(t, engine.Options{Dir: "data", FS: disk.AfterReboot()}))
			if got := len(rebooted.drain("smaller")); got != 1 {
				t.Errorf("after %v: got %d stored messages, want 1", wait, got)
			}
		})
	}
}

func TestCloseWritesASmallMessageInItsOwnGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simdisk.New()
		disk.SetCapacity(90 << 10)
		c := connect(t, open(t, engine.Options{Dir: "data", FS: quotaDisk{disk}, ReserveBytes: 16 << 10}))
		c.declare("large", nil)
		c.declare("small", nil)
		c.publish("large", strings.Repeat("x", 2<<20))
		<-time.After(20 * time.Second)
		c.publish("small", strings.Repeat("x", 100<<10))
		<-time.After(100 * time.Second)
		disk.SetCapacity(1 << 20)
		c.must(c.e.Close())
		rebooted := connect(t, open(t, engine.Options{Dir: "data", FS: disk.AfterReboot()}))
		if got := len(rebooted.drain("small")); got != 1 {
			t.Errorf("got %d stored messages, want 1", got)
		}
	})
}
