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

// publishOnFullDisk publishes a message whose write fails, and then frees space.
func (d *deadLetterDisk) publishOnFullDisk(exchange, key, body string) {
	d.full.Store(true)
	d.send(exchange, key, wire.Properties{DeliveryMode: wire.Persistent}, body)
	d.awaitProbe()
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

func TestOnlyTheUnwrittenMessageIsRefusedAndHeldInMemory(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.publishOnFullDisk("", "a", "unwritten")
		d.publish("a", "later")
		d.awaitProbe()
		if diff := cmp.Diff(map[uint64]bool{1: true, 2: false, 3: true}, d.confirms); diff != "" {
			d.t.Errorf("confirms (-want +got):\n%s", diff)
		}
		if got := info(d.t, d.e, "a").InMemory; got != 1 {
			d.t.Errorf("got %d messages in memory, want 1", got)
		}
		if got := info(d.t, d.e, "a").Persistent; got != 1 {
			d.t.Errorf("got %d messages on disk, want 1", got)
		}
		if got := d.e.Stats().TransientBytes; got == 0 {
			d.t.Error("got 0 bytes that are only in memory, want the size of the unwritten message")
		}
		d.drain("a")
		if got := d.e.Stats().MemoryBytes; got != 0 {
			d.t.Errorf("got %d bytes in memory after the queue was drained, want 0", got)
		}
	})
}

func TestUnwrittenMessageThatWasCachedCountsAsOnlyInMemory(t *testing.T) {
	withDeadLetterDiskAndCache(t, "job", 1<<20, func(d *deadLetterDisk) {
		d.drain("source")
		d.publishOnFullDisk("x", "", "unwritten")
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
		d.publishOnFullDisk("x", "", body)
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
		d.expectQueue("source", "job") // the queue b had not passed on its copy
	})
}
