package engine_test

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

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
		d.drain("a")
		if got := d.e.Stats().MemoryBytes; got != 0 {
			d.t.Errorf("got %d bytes in memory after the queue was drained, want 0", got)
		}
	})
}
