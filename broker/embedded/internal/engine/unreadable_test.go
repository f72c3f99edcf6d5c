package engine_test

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

// damagedQueue is an engine whose queue "q" holds "first", "damaged" and "last", and dead-letters to "dead".
type damagedQueue struct {
	*client
	disk *simdisk.Disk
	log  strings.Builder
}

func withDamagedQueue(t *testing.T, ttl time.Duration, test func(d *damagedQueue)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		d := &damagedQueue{disk: simdisk.New()}
		d.client = connect(t, open(t, engine.Options{Dir: "d", FS: d.disk, BodyMemory: -1, Logger: slog.New(slog.NewTextHandler(&d.log, nil))}))
		args := wire.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
		if ttl > 0 {
			args["x-message-ttl"] = int32(ttl.Milliseconds())
		}
		d.declare("q", args)
		d.declare("dead", nil)
		d.publish("q", "first", "damaged", "last")
		d.confirmed()
		d.overwrite("damaged", "DAMAGED")
		test(d)
	})
}

func (d *damagedQueue) overwrite(old, with string) {
	const name = "d/0000000001.seg"
	f, err := d.disk.Open(name, os.O_RDWR)
	d.must(err)
	_, err = f.WriteAt([]byte(with), int64(bytes.Index(d.disk.ReadFile(name), []byte(old))))
	d.must(err)
}

func (d *damagedQueue) repair() { d.overwrite("DAMAGED", "damaged") }

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestShortReadErrorKeepsTheOrder(t *testing.T) {
	withDamagedQueue(t, 0, func(d *damagedQueue) {
		d.consume("q", "c")
		d.expect("first")
		d.repair()
		pass(time.Second)
		d.expect("damaged", "last")
		if got := d.e.Unreadable(); got != nil {
			d.t.Errorf("got %v, want nothing unreadable", got)
		}
	})
}

func TestUnreadableMessageIsReportedAndDoesNotHoldUpItsQueue(t *testing.T) {
	withDamagedQueue(t, 0, func(d *damagedQueue) {
		d.consume("q", "c")
		pass(time.Minute)
		d.expect("first", "last")
		got := d.e.Unreadable()
		if len(got) != 1 || got[0].Queue != "q" || got[0].Messages != 1 || !errors.As(got[0].Err, new(*store.CorruptError)) {
			d.t.Errorf("got %v, want one damaged message in q", got)
		}
		if q := info(d.t, d.e, "q"); q.Ready != 1 || q.Unacked != 2 || q.Unreadable != 1 {
			d.t.Errorf("got %+v, want 1 ready and unreadable message, and 2 unacked ones", q)
		}
		if n := strings.Count(d.log.String(), "cannot read a message"); n != 1 {
			d.t.Errorf("got %d lines about it, want 1:\n%s", n, d.log.String())
		}
		d.repair()
		pass(time.Second)
		d.expect("damaged")
	})
}

func TestUnreadableMessageExpiresOnceItCanBeRead(t *testing.T) {
	withDamagedQueue(t, time.Second, func(d *damagedQueue) {
		pass(3 * time.Second)
		d.expectQueue("dead", "first", "last")
		d.repair()
		pass(time.Second)
		d.expectQueue("dead", "damaged")
	})
}

func TestRejectedMessageThatIsUnreadableIsNotDeliveredAgain(t *testing.T) {
	withDamagedQueue(t, 0, func(d *damagedQueue) {
		d.repair()
		d.consume("q", "c")
		d.expect("first", "damaged", "last")
		d.publish("q", strings.Repeat("x", 100_000), "replaces what was read ahead")
		d.confirmed()
		d.ch.Close()
		d.client = connect(d.t, d.e)
		d.consume("q", "c")
		d.take()
		d.overwrite("damaged", "DAMAGED")
		d.must(d.ch.Reject(2, false))
		pass(3 * time.Second)
		d.expectQueue("dead")
		d.repair()
		pass(time.Second)
		d.expect()
		d.expectQueue("dead", "damaged")
	})
}

func TestQueueWithAnUnreadableMessageIsNotEmptyUntilItIsPurged(t *testing.T) {
	withDamagedQueue(t, 0, func(d *damagedQueue) {
		expectFailedGet := func() {
			if _, err := d.ch.Get("q", true, d.Deliver); err == nil || !strings.Contains(err.Error(), "Cannot get a message") {
				d.t.Errorf("got %v, want a failed get", err)
			}
		}
		d.get("q")
		expectFailedGet()
		if got := d.get("q"); got != "last" {
			d.t.Errorf("got %q, want last", got)
		}
		expectFailedGet()
		if err := d.ch.Pick("q", []string{"id"}, func() {}, d.Deliver); err == nil {
			d.t.Error("Pick has reported that no message has the id")
		}
		_, err := d.e.DeleteQueue(d.owner, "q", false, true)
		refused(d.t, err, "406 queue 'q' in vhost '/' not empty")
		if n, err := d.e.Purge(d.owner, "q"); n != 1 || err != nil || d.e.Unreadable() != nil {
			d.t.Errorf("got %d, %v and %v, want the unreadable message to be purged", n, err, d.e.Unreadable())
		}
		d.expectQueue("q")
	})
}
