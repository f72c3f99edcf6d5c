package store

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

// smallDisk holds about 1 MiB. When it is full, compaction may copy 16 KiB. Syncs are rare, because the
// simulated ones are slow.
func smallDisk(segmentBytes int64) Options {
	disk := simdisk.New()
	disk.SetCapacity(1100 * kilobyte)
	return Options{Dir: "d", SegmentBytes: segmentBytes, ReserveBytes: 64 * kilobyte, Interval: time.Hour, FS: disk}
}

// putMany stores n messages of a size in a queue, or fewer if the disk becomes full, and returns them.
func putMany(t *testing.T, s *Store, x *memIndex, queue uint32, n, size int) (refs []Ref) {
	t.Helper()
	for i := range n {
		ref := Ref{queue, uint64(i)}
		stored := make(chan error, 1)
		err := x.put(s, strings.Repeat("x", size), waiterFunc(func(err error) { stored <- err }), ref)
		if errors.Is(err, ErrFull) {
			break
		}
		if err == nil {
			err = <-stored
		}
		if err != nil {
			t.Fatal(err)
		}
		refs = append(refs, ref)
	}
	return refs
}

func ackAll(s *Store, x *memIndex, refs []Ref) {
	for _, ref := range refs {
		x.ack(s, ref)
	}
}

// afterSomeProbes lets the simulated time pass in which a store on a full disk does all that it can.
func afterSomeProbes() {
	<-time.After(10 * ProbeInterval)
	synctest.Wait()
}

func TestFewSmallMessagesDoNotKeepADiskFull(t *testing.T) {
	for name, c := range map[string]struct {
		segmentBytes int64
		size         int // of the messages that fill the disk
	}{
		"several segments":                      {256 * kilobyte, 2 * kilobyte},
		"one segment with mostly live messages": {4096 * kilobyte, 20 * kilobyte},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := smallDisk(c.segmentBytes)
				s, x := open(t, o)
				putMany(t, s, x, 1, 150, 1)
				large := putMany(t, s, x, 2, 1000, c.size)
				afterSomeProbes()
				if st := s.Stats(); !st.Full || st.Copied != 0 {
					t.Fatalf("got %+v, want a full disk and no copies", st)
				}
				ackAll(s, x, large)
				afterSomeProbes()
				if st := s.Stats(); st.Full || st.Bytes > 300*kilobyte || st.Copied != 150 {
					t.Errorf("got %+v, want free space and 150 copies", st)
				}
				if got := s.OldestSegmentQueues(); got != nil {
					t.Errorf("got the queues %v, want none while the disk has room", got)
				}
				want := x.bodies()
				closeStore(t, s)
				_, x = open(t, o)
				if diff := cmp.Diff(want, x.bodies()); diff != "" {
					t.Errorf("after reopening (-want +got):\n%s", diff)
				}
			})
		})
	}
}

// Few of the oldest segment's messages are live here, but they are large.
func TestCompactionLeavesTheReserveToAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallDisk(256 * kilobyte)
		s, x := open(t, o)
		small := putMany(t, s, x, 1, 300, 1)
		large := putMany(t, s, x, 2, 4, 20*kilobyte)
		rest := putMany(t, s, x, 3, 1000, 2*kilobyte)
		ackAll(s, x, small[1:])
		ackAll(s, x, rest)
		for range 5 { // no start may copy a part
			afterSomeProbes()
			if st := s.Stats(); !st.Full || st.Copied != 0 {
				t.Fatalf("got %+v, want a full disk and no copies", st)
			}
			if diff := cmp.Diff([]uint32{2, 1}, s.OldestSegmentQueues()); diff != "" {
				t.Errorf("queues (-want +got):\n%s", diff)
			}
			closeStore(t, s)
			s, x = open(t, o)
		}
		afterSomeProbes()
		ackAll(s, x, large)
		afterSomeProbes()
		if st := s.Stats(); st.Full || st.Live != 1 {
			t.Errorf("got %+v, want free space and 1 message", st)
		}
	})
}

func TestCompactionStopsWhenItFillsTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const megabyte = 1024 * kilobyte
		disk := simdisk.New()
		disk.SetCapacity(22 * megabyte)
		s, x := open(t, Options{Dir: "d", SegmentBytes: 8 * megabyte, ReserveBytes: 3 * megabyte, Interval: time.Hour, FS: disk})
		kept := putMany(t, s, x, 1, 7, megabyte)
		ackAll(s, x, putMany(t, s, x, 2, 10, megabyte))
		afterSomeProbes()
		if st := s.Stats(); !st.Full || st.Copied == 0 || st.Bytes > 20*megabyte {
			t.Fatalf("got %+v, want a compaction that has stopped at a full disk, with at most 20 MiB", st)
		}
		ackAll(s, x, kept)
		afterSomeProbes()
		if st := s.Stats(); st.Full || st.Live != 0 {
			t.Errorf("got %+v, want free space and no message", st)
		}
	})
}
