package engine_test

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

// deadLetterDisk is an engine whose disk can fill up. Its queue "source" dead-letters to "a" and "b",
// and "a" dead-letters to "last".
type deadLetterDisk struct {
	*client
	dir     string
	full    atomic.Bool
	logFull atomic.Bool                   // like full, but the journal still fits
	acksFit atomic.Bool                   // with full, only the reserve does not fit
	held    atomic.Pointer[chan struct{}] // writes wait until it is closed
	broken  atomic.Bool                   // every write fails with an I/O error
}

// withDeadLetterDisk runs test with one confirmed message in "source". No message is cached. The clock
// of synctest keeps the store from noticing a fault before the dead letter is appended.
func withDeadLetterDisk(t *testing.T, body string, test func(d *deadLetterDisk)) {
	t.Helper()
	withDeadLetterDiskAndCache(t, body, -1, test)
}

func withDeadLetterDiskAndCache(t *testing.T, body string, cacheBytes int64, test func(d *deadLetterDisk)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		d := &deadLetterDisk{dir: filepath.Join(t.TempDir(), "data")}
		o := engine.Options{Dir: d.dir, BodyMemory: cacheBytes, SegmentBytes: store.MinSegmentBytes, Fault: d.fault}
		e, err := engine.Open(o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := e.Close(); err != nil && !d.broken.Load() && !d.full.Load() {
				t.Error(err)
			}
		})
		d.client = connect(t, e)
		d.must(d.e.DeclareExchange(engine.ExchangeSpec{Name: "x", Type: "fanout", Durable: true}, false))
		d.declare("source", wire.Table{"x-dead-letter-exchange": "x"})
		d.declare("a", wire.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "last"})
		d.declare("b", nil)
		d.declare("last", nil)
		d.must(d.e.BindQueue(d.owner, "a", "x", "", nil))
		d.must(d.e.BindQueue(d.owner, "b", "x", "", nil))
		d.publish("source", body)
		d.confirmed()
		settled(t, d.e, d.owner)
		d.drain("settled")
		d.awaitProbe()
		test(d)
	})
}

// fault simulates a disk that stays full until a segment is deleted.
func (d *deadLetterDisk) fault(op store.Op, file string) error {
	if held := d.held.Load(); held != nil && op == store.OpWrite {
		<-*held
	}
	if d.broken.Load() && op == store.OpWrite {
		return syscall.EIO
	}
	if op == store.OpRemove && strings.HasSuffix(file, ".seg") {
		d.full.Store(false)
	}
	isFull := d.full.Load() || d.logFull.Load() && file != "journal"
	if isFull && (op == store.OpWrite && !d.acksFit.Load() || op == store.OpAllocate) {
		return syscall.ENOSPC
	}
	return nil
}

func (d *deadLetterDisk) awaitProbe() {
	<-time.After(3 * store.ProbeInterval)
	synctest.Wait()
}

func (d *deadLetterDisk) reject(queue string) {
	_, err := d.ch.Get(queue, false, d.Deliver)
	d.must(err)
	d.must(d.ch.Nack(0, true, false))
}

// rejectOnFullDisk dead-letters the message while the disk is full, and then frees space.
func (d *deadLetterDisk) rejectOnFullDisk() {
	d.rejectWhileFull()
	d.full.Store(false)
	d.awaitProbe()
}

// rejectWhileFull dead-letters the message on a disk that stays full.
func (d *deadLetterDisk) rejectWhileFull() {
	d.full.Store(true)
	d.reject("source")
	d.awaitProbe()
}

// afterCrash returns a client of an engine that has started on a copy of the files.
func (d *deadLetterDisk) afterCrash() *client {
	return connect(d.t, crash(d.t.(*testing.T), d.dir, engine.Options{}))
}

func (d *deadLetterDisk) restart() {
	d.close()
	d.must(d.e.Close())
	d.client = connect(d.t, open(d.t, engine.Options{Dir: d.dir}))
}

func TestOriginalSurvivesAFullDisk(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.rejectWhileFull()
		c := d.afterCrash()
		c.expectQueue("a")
		c.expectQueue("source", "job")
	})
}

func TestDeadLetterIsWrittenWhenSpaceReturns(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.rejectOnFullDisk()
		c := d.afterCrash()
		c.expectQueue("source")
		c.expectQueue("a", "job")
		c.expectQueue("b", "job")
	})
}

func TestDeadLetterIsWrittenAtCloseIfSpaceHasReturned(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.rejectWhileFull()
		d.full.Store(false)
		d.restart()
		d.expectQueue("source")
		d.expectQueue("a", "job")
	})
}

func TestQueueWithOriginalsIsNotDeleted(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.rejectWhileFull()
		_, err := d.e.DeleteQueue(d.owner, "source", false, true)
		refused(d.t, err, "506 cannot delete queue 'source' in vhost '/': it keeps the only stored copies of messages that could not be "+
			"written to their next queue (low on disk); try again when they have been written or finished")
		d.full.Store(false)
		d.awaitProbe()
		_, err = d.e.DeleteQueue(d.owner, "source", false, true)
		d.must(err)
		d.afterCrash().expectQueue("a", "job")
	})
}

func TestAutoDeleteQueueKeepsItsOriginalsUntilTheyAreWritten(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		spec := engine.QueueSpec{Name: "auto", Durable: true, AutoDelete: true, Args: wire.Table{"x-dead-letter-exchange": "x"}}
		d.declareSpec(spec)
		d.publish("auto", "other")
		d.confirmed()
		d.consume("auto", "c")
		d.logFull.Store(true)
		held := make(chan struct{}) // the queue is deleted before the store knows that the disk is full
		d.held.Store(&held)
		d.must(d.ch.Nack(0, true, false))
		d.close()
		close(held)
		d.client = connect(d.t, d.e)
		d.awaitProbe()
		d.afterCrash().expectQueue("auto", "other")
		_, err := d.e.DeclareQueue(d.owner, spec, false)
		refused(d.t, err, "506 cannot declare queue 'auto' in vhost '/': no space left on disk")
		d.logFull.Store(false)
		d.awaitProbe()
		c := d.afterCrash()
		c.expectQueue("a", "other")
		_, err = c.e.DeclareQueue(c.owner, spec, true)
		refused(d.t, err, "404 no queue 'auto' in vhost '/'")
		d.declareSpec(spec)
	})
}

func TestRemovalsThatCannotBeStoredAreNotReportedAsDone(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.publish("last", "fetched")
		d.confirmed()
		d.full.Store(true)
		_, err := d.ch.Get("last", false, d.Deliver)
		d.must(errors.Join(err, d.ch.AwaitRemovals(), d.ch.Ack(0, true)))
		refused(d.t, d.ch.AwaitRemovals(), "506 cannot store the removal of messages, so a restart can undo it: no space left on disk")
		for range 2 {
			_, err := d.e.Purge(d.owner, "source")
			refused(d.t, err, "506 cannot store the purge of queue 'source' in vhost '/', so a restart can undo it: no space left on disk")
			_, err = d.e.DeleteQueue(d.owner, "b", false, false)
			refused(d.t, err, "506 cannot delete queue 'b' in vhost '/': no space left on disk")
		}
	})
}

func TestPurgeOfAnUnwrittenDeadLetterAlsoStoresTheAckOfItsOriginal(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.rejectWhileFull()
		d.acksFit.Store(true)
		d.awaitProbe()
		for _, queue := range []string{"a", "b"} {
			_, err := d.e.Purge(d.owner, queue)
			d.must(err)
		}
		if got := d.afterCrash().drain("source"); len(got) > 0 {
			t.Errorf("got %q in the source after a crash, want nothing", got)
		}
	})
}

func TestQueueThatKeepsOriginalsIsDeletedWhenSpaceReturns(t *testing.T) {
	for _, spec := range []engine.QueueSpec{
		{Name: "short", Durable: true, AutoDelete: true, Args: wire.Table{"x-dead-letter-exchange": "x"}},
		{Name: "short", Durable: true, Args: wire.Table{"x-dead-letter-exchange": "x", "x-expires": int32(1000)}},
	} {
		withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
			d.declareSpec(spec)
			d.publish("short", "job")
			d.confirmed()
			d.logFull.Store(true)
			d.reject("short")
			<-time.After(store.ProbeInterval / 2)
			d.consume("short", "c")
			d.ch.Cancel("c")
			d.awaitProbe()
			if !spec.AutoDelete {
				d.declareSpec(spec)
			}
			d.logFull.Store(false)
			d.awaitProbe()
			if _, err := d.e.DeclareQueue(d.owner, spec, true); err == nil {
				t.Errorf("%+v: the queue still exists after space has returned", spec)
			}
		})
	}
}

func TestOriginalSurvivesAMissingDirectory(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.must(os.Rename(d.dir, d.dir+".aside"))
		d.reject("source")
		d.awaitProbe()
		d.must(os.Rename(d.dir+".aside", d.dir))
		d.restart()
		d.expectQueue("a")
		d.expectQueue("source", "job")
	})
}

func TestOriginalStaysWhileOneQueueHoldsTheUnwrittenDeadLetter(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.rejectWhileFull()
		d.expectQueue("a", "job")
		d.awaitProbe()
		d.afterCrash().expectQueue("source", "job")
	})
}

func TestOriginalIsRemovedWhenTheUnwrittenDeadLetterHasLeftItsQueues(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.rejectOnFullDisk()
		d.expectQueue("b", "job")
		d.reject("a")
		d.restart()
		d.expectQueue("source")
		d.expectQueue("last", "job")
	})
}

func TestOriginalDoesNotKeepTheDiskFull(t *testing.T) {
	withDeadLetterDisk(t, strings.Repeat("x", store.MinSegmentBytes), func(d *deadLetterDisk) {
		d.consume("a", "a", func(s *engine.ConsumeSpec) { s.NoAck = true }) // acks before the write fails
		d.full.Store(true)
		d.reject("source")
		d.awaitProbe()
		if d.e.Stats().Blocked == "" {
			d.t.Error("the segment of the original was deleted while a queue held the dead letter")
		}
		d.drain("b")
		d.awaitProbe()
		if got := d.e.Stats().Blocked; got != "" {
			d.t.Errorf("got %q with empty queues, want publishers to be unblocked", got)
		}
	})
}

func TestOriginalIsAckedInTheSameWriteAsTheDeadLetter(t *testing.T) {
	withDeadLetterDisk(t, "job", func(d *deadLetterDisk) {
		d.reject("source")
		synctest.Wait() // store.AckDelay does not pass
		if got := info(d.t, d.e, "source").Persistent; got != 0 {
			d.t.Errorf("got %d stored messages in the source queue, want 0", got)
		}
		c := d.afterCrash()
		c.expectQueue("source")
		c.expectQueue("a", "job")
	})
}

func TestDeletionWithATimedFsyncFollowsTheDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simdisk.New()
		c := connect(t, open(t, engine.Options{Dir: "d", FS: disk, Fsync: time.Minute}))
		c.declare("source", wire.Table{"x-message-ttl": int32(90_000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "due"})
		c.declare("due", nil)
		c.publish("source", "job")
		pass(91 * time.Second)
		_, err := c.e.DeleteQueue(c.owner, "source", false, true)
		c.must(err)
		for seed := range uint64(40) {
			after := open(t, engine.Options{Dir: "d", FS: disk.AfterPowerLoss(rand.New(rand.NewPCG(seed, 1)))})
			connect(t, after).expectQueue("due", "job")
		}
	})
}
