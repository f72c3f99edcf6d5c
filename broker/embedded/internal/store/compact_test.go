package store

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

const kilobyte = 1 << 10

// TestSegmentsGo: what is drained is deleted.
func TestSegmentsGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simdisk.New()
		s, x := open(t, Options{Dir: "d", SegmentBytes: 16 * kilobyte, ReserveBytes: 1, FS: disk})
		for i := range 1000 {
			if err := x.put(s, strings.Repeat("x", kilobyte), nil, Ref{1, uint64(i)}); err != nil {
				t.Fatal(err)
			}
			if i%10 == 0 {
				flush(t, s)
			}
		}
		flush(t, s)
		full := s.Stats()
		if full.Segments < 30 || full.Live != 1000 {
			t.Fatalf("filled: %+v", full)
		}
		for i := range 1000 {
			x.ack(s, Ref{1, uint64(i)})
		}
		synctest.Wait()
		flush(t, s)
		synctest.Wait()
		if st := s.Stats(); st.Segments > 2 || st.Live != 0 || st.Copied != 0 {
			t.Errorf("drained: %+v", st)
		}
	})
}

// TestOldMessage checks that one old message does not keep all later segments on disk.
func TestOldMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simdisk.New()
		o := Options{Dir: "d", SegmentBytes: 16 * kilobyte, ReserveBytes: 1, FS: disk}
		s, x := open(t, o)
		if err := x.put(s, "old", nil, Ref{1, 0}, Ref{2, 0}, Ref{3, 0}); err != nil {
			t.Fatal(err)
		}
		x.redeliver(s, Ref{2, 0})
		x.ack(s, Ref{3, 0})
		for i := range 5000 {
			ref := Ref{1, uint64(i + 1)}
			if err := x.put(s, strings.Repeat("x", kilobyte), nil, ref); err != nil {
				t.Fatal(err)
			}
			x.ack(s, ref)
			if i%10 == 0 {
				flush(t, s)
				synctest.Wait()
				if st := s.Stats(); st.Segments > 5 {
					t.Fatalf("after %d messages: %+v", i, st)
				}
			}
		}
		st := s.Stats()
		if st.Copied < 50 || st.Live != 2 {
			t.Errorf("%+v, want 2 live and many copies", st)
		}
		var m Record
		if err := s.Read(x.live[Ref{1, 0}].loc, &m); err != nil || string(m.Body) != "old" {
			t.Errorf("read where it was moved to: %q, %v", m.Body, err)
		}
		want := x.bodies()
		closeStore(t, s)
		s, x = open(t, o)
		if diff := cmp.Diff(want, x.bodies()); diff != "" {
			t.Errorf("after reopening (-want +got):\n%s", diff)
		}
		if got := s.Stats().Live; got != 2 {
			t.Errorf("%d live after reopening, want 2", got)
		}
	})
}

// TestSpaceBound checks that, with random acks, the log stays within about twice the size of the live
// messages.
func TestSpaceBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rng := newRand(1)
		s, x := open(t, Options{Dir: "d", SegmentBytes: 16 * kilobyte, ReserveBytes: 1, FS: simdisk.New()})
		const live = 100
		for i := range 5000 {
			if err := x.put(s, strings.Repeat("x", kilobyte), nil, Ref{1, uint64(i)}); err != nil {
				t.Fatal(err)
			}
			if refs := x.refs(); len(refs) > live {
				x.ack(s, refs[rng.IntN(len(refs))])
			}
			if i%10 == 0 {
				flush(t, s)
				synctest.Wait()
			}
		}
		if st := s.Stats(); st.Bytes > 2*live*1100+3*16*kilobyte+10*kilobyte || st.Copied > 2*5000 {
			t.Errorf("%d KiB for %d messages of 1 KiB; %d copies for 5000 messages", st.Bytes/kilobyte, live, st.Copied)
		}
	})
}

// ackOnLive acks messages at the most difficult moments: one as soon as compaction asks for it, and others
// between Live and Moved.
type ackOnLive struct {
	*memIndex
	s     *Store
	asked map[Ref]bool
}

func (x *ackOnLive) Live(ref Ref, loc Loc) (uint32, bool) {
	n, ok := x.memIndex.Live(ref, loc)
	if ok && ref.Queue == 1 {
		x.asked[ref] = true
		x.ack(x.s, ref)
	}
	return n, ok
}

// TestAckWhileMoving checks that an ack during compaction is written after the copy, and is counted
// in the message's old segment.
func TestAckWhileMoving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &ackOnLive{memIndex: newIndex(), asked: map[Ref]bool{}}
		o := Options{Dir: "d", SegmentBytes: 16 * kilobyte, ReserveBytes: 1, FS: simdisk.New()}
		s, err := Open(o, x)
		if err != nil {
			t.Fatal(err)
		}
		x.s = s
		for i := range 1000 {
			refs := []Ref{{1, uint64(i)}, {2, uint64(i)}}
			if err := x.put(s, fmt.Sprint(i, strings.Repeat("x", kilobyte)), nil, refs...); err != nil {
				t.Fatal(err)
			}
			if i%8 != 0 {
				x.ack(s, refs[0])
				x.ack(s, refs[1])
			}
			if i%5 == 0 {
				flush(t, s)
				synctest.Wait()
			}
		}
		flush(t, s)
		synctest.Wait() // what was written is flushed before the index knows what has moved
		if len(x.asked) == 0 {
			t.Fatal("compaction had nothing to do")
		}
		if got, want := s.Stats().Live, int64(len(x.live)); got != want {
			t.Errorf("%d live, the index has %d", got, want)
		}
		want := x.bodies()
		closeStore(t, s)
		_, y := open(t, o)
		if diff := cmp.Diff(want, y.bodies()); diff != "" {
			t.Errorf("after reopening (-want +got):\n%s", diff)
		}
	})
}

// TestReadWhileDeleting checks that a read finishes even if its segment is deleted meanwhile.
func TestReadWhileDeleting(t *testing.T) {
	s, x := open(t, Options{Dir: t.TempDir(), SegmentBytes: MinSegmentBytes, ReserveBytes: 1})
	if err := x.put(s, "old", nil, Ref{1, 0}); err != nil {
		t.Fatal(err)
	}
	flush(t, s)
	s.mu.Lock()
	seg := s.segs.list[0]
	seg.readers++
	size := seg.size
	s.mu.Unlock()
	loc := x.live[Ref{1, 0}].loc
	x.ack(s, Ref{1, 0})
	for i := 1; !gone(s, seg); i++ {
		if err := x.put(s, strings.Repeat("x", kilobyte), nil, Ref{1, uint64(i)}); err != nil {
			t.Fatal(err)
		}
		x.ack(s, Ref{1, uint64(i)})
		flush(t, s)
	}
	var m Record
	if err := m.read(seg, loc, size); err != nil || string(m.Body) != "old" {
		t.Errorf("read from a deleted segment: %q, %v", m.Body, err)
	}
	s.release(seg)
	if err := m.read(seg, loc, size); err == nil || !strings.Contains(err.Error(), fs.ErrClosed.Error()) {
		t.Errorf("the last reader left the file open: %v", err)
	}
	if err := s.Read(loc, &m); !errors.Is(err, ErrMoved) {
		t.Errorf("read after the segment is gone: %v", err)
	}
}

func gone(s *Store, seg *segment) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return seg.deleted
}

// A message that moves to another queue, as a delayed job does, is appended again and then acked. If that happens
// during a write, its old segment has the only copy on disk until the next group.
func TestASegmentStaysUntilItsMovedMessageIsSynced(t *testing.T) {
	for _, interval := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var s *Store
			var x *memIndex
			var moveAtNextWrite atomic.Bool
			var since []Op // the operations after the move
			fault := func(op Op, _ string) error {
				switch {
				case op == OpWrite && moveAtNextWrite.Swap(false):
					since = []Op{}
					err := x.put(s, "moved", nil, Ref{2, 0})
					x.ack(s, Ref{1, 0})
					return err
				case since != nil:
					since = append(since, op)
				}
				return nil
			}
			s, x = open(t, Options{Dir: "d", SegmentBytes: MinSegmentBytes, ReserveBytes: 1, Interval: interval, Fault: fault, FS: simdisk.New()})
			for seq, body := range []string{strings.Repeat("x", MinSegmentBytes), "in the second segment", "causes a write"} {
				moveAtNextWrite.Store(seq == 2)
				if err := x.put(s, body, nil, Ref{1, uint64(seq)}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
			closeStore(t, s)
			removed := slices.Index(since, OpRemove)
			if removed < 2 || !slices.Equal(since[removed-2:removed], []Op{OpWrite, OpSync}) {
				t.Errorf("interval %v: got %v, want a write and a sync before the segment is removed", interval, since)
			}
		})
	}
}
