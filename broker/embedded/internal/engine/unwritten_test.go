package engine_test

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// publishWhileFull publishes a message whose write fails, on a disk that stays full.
func (d *deadLetterDisk) publishWhileFull(exchange, key, body string) {
	d.full.Store(true)
	d.send(exchange, key, wire.Properties{DeliveryMode: wire.Persistent}, body)
	d.awaitProbe()
}

// publishOnFullDisk publishes a message whose write fails, and then frees space.
func (d *deadLetterDisk) publishOnFullDisk(exchange, key, body string) {
	d.publishWhileFull(exchange, key, body)
	d.full.Store(false)
	d.awaitProbe()
}

// expectOldSegmentsToBeDeleted sends several segments' worth of messages through the queue "source".
func (d *deadLetterDisk) expectOldSegmentsToBeDeleted() {
	for range 8 {
		d.publish("source", strings.Repeat("x", store.MinSegmentBytes))
		d.drain("source")
		d.awaitProbe()
	}
	if got := d.e.Stats().Segments; got > 3 {
		d.t.Errorf("got %d segments, want at most 3", got)
	}
}

func TestUnwrittenMessageDoesNotBlockItsQueues(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.publishOnFullDisk("x", "", "unwritten")
		d.publish("a", "later")
		d.awaitProbe()
		d.expectQueue("a", "unwritten", "later")
		d.expectQueue("b", "unwritten")
	})
}

func TestUnwrittenMessageIsNotReadAsAMessageOfAnotherQueue(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.publishOnFullDisk("", "a", "unwritten")
		d.publish("b", "other")
		d.awaitProbe()
		d.expectQueue("a", "unwritten")
		d.expectQueue("b", "other")
	})
}

func TestUnwrittenMessageIsKeptWithoutAConfirmAndWhileTheDirectoryIsMissing(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.must(os.Rename(d.dir, d.dir+".aside"))
		_, err := d.e.Publish(message(d.t, "", "a", wire.Properties{DeliveryMode: wire.Persistent}, "unwritten"), nil, 0, "guest")
		d.must(err)
		d.awaitProbe()
		d.must(os.Rename(d.dir+".aside", d.dir))
		d.awaitProbe()
		d.expectQueue("a", "unwritten")
	})
}

func TestUnwrittenMessageIsRefusedAndHeldInMemoryUntilItIsWritten(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.publishWhileFull("", "a", "unwritten")
		if q := info(d.t, d.e, "a"); q.InMemory != 1 || q.Unwritten != 1 || q.Persistent != 0 || d.e.Stats().TransientBytes == 0 {
			d.t.Errorf("got %+v, want one message that is only in memory", q)
		}
		d.full.Store(false)
		d.awaitProbe()
		d.publish("a", "later")
		d.awaitProbe()
		if diff := cmp.Diff(map[uint64]bool{1: true, 2: false, 3: true}, d.confirms); diff != "" {
			d.t.Errorf("confirms (-want +got):\n%s", diff)
		}
		if q := info(d.t, d.e, "a"); q.Unwritten != 0 || q.Persistent != 2 || d.e.Stats().MemoryBytes != 0 {
			d.t.Errorf("got %+v, want two messages that are only on disk", q)
		}
		d.afterCrash().expectQueue("a", "unwritten", "later")
	})
}

func TestUnwrittenMessageThatWasCachedCountsAsOnlyInMemory(t *testing.T) {
	withDeadLetterDiskAndCache(t, "job", 1<<20, func(d *deadLetterDisk) {
		d.drain("source")
		d.publishWhileFull("x", "", "unwritten")
		if s := d.e.Stats(); s.TransientBytes == 0 || s.TransientBytes != s.MemoryBytes {
			d.t.Errorf("got %d bytes that are only in memory, want all %d", s.TransientBytes, s.MemoryBytes)
		}
		d.expectQueue("a", "unwritten")
		d.expectQueue("b", "unwritten")
		if s := d.e.Stats(); s.TransientBytes != 0 || s.MemoryBytes != 0 {
			d.t.Errorf("got %d bytes in memory and %d only there after the queues were drained, want 0", s.MemoryBytes, s.TransientBytes)
		}
	})
}

func TestUnwrittenMessageThatIsAlsoInATransientQueueCountsOnce(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.declareSpec(engine.QueueSpec{Name: "transient", Exclusive: true})
		d.must(d.e.BindQueue(d.owner, "transient", "x", "", nil))
		body := strings.Repeat("x", 2000)
		d.publishWhileFull("x", "", body)
		if got := d.e.Stats().TransientBytes; got < 2000 || got >= 4000 {
			d.t.Errorf("got %d bytes that are only in memory, want one body of 2000 bytes and its overhead", got)
		}
		d.expectQueue("a", body)
		d.expectQueue("transient", body)
	})
}

func TestUnwrittenMessageThatIsRejectedDoesNotKeepItsSegment(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.drain("source")
		d.full.Store(true)
		d.publish("a", "unwritten")
		d.awaitProbe()
		d.reject("a")
		d.full.Store(false)
		d.awaitProbe()
		d.expectQueue("last", "unwritten")
		d.expectOldSegmentsToBeDeleted()
	})
}

func TestUnwrittenDeadLetterIsDeliveredAfterTheStoreHasFailed(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.broken.Store(true)
		d.reject("source")
		d.awaitProbe()
		d.expectQueue("a", "job")
		d.close()
		if err := d.e.Close(); !errors.Is(err, syscall.EIO) {
			d.t.Errorf("got %v from Close, want the error of the write", err)
		}
		c := connect(d.t, open(d.t, engine.Options{Dir: d.dir}))
		c.expectQueue("source", "job")
	})
}

func TestUnwrittenDeadLetterThatNobodyReadsDoesNotKeepItsSegment(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.rejectOnFullDisk()
		d.expectOldSegmentsToBeDeleted()
		d.expectQueue("a", "job")
		d.restart()
		d.expectQueue("source")
		d.expectQueue("b", "job")
	})
}
