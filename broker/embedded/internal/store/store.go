package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// The defaults and limits of Options, and the store's fixed intervals.
const (
	DefaultSegmentBytes = 64 << 20
	DefaultReserveBytes = 16 << 20
	MinSegmentBytes     = 4 << 10
	MaxSegmentBytes     = 1 << 30

	AckDelay      = 10 * time.Millisecond // the longest that an ack waits to be written with other records
	ProbeInterval = time.Second           // how often to check for free space and for missing files
)

// Options configures a store. Only Dir is required.
type Options struct {
	Dir string // the data directory; created with mode 0700 if it does not exist

	// Interval is the longest time that a confirmed record may remain unsynced. With 0, records are
	// confirmed only after an fsync.
	Interval time.Duration

	SegmentBytes int64 // size at which a segment is closed; 0 means DefaultSegmentBytes
	ReserveBytes int64 // disk space reserved for acks on a full disk; 0 means DefaultReserveBytes

	// OnChange is called when the store stops or resumes accepting messages. The argument is ErrFull
	// if the disk is full, ErrMissing if the directory was deleted or replaced, ErrCannotOpen if the next
	// segment cannot be opened, nil when messages are accepted again, or else the error that made the store
	// fail permanently. It must not block.
	OnChange func(err error)

	// OnUnwritten is called for each message whose write has failed, before its waiter. The caller must keep the
	// message in memory, and call Release for each ref that it has not acked. It must not block.
	OnUnwritten func(u *Unwritten)

	// ReadUnwritten sets m, except for its Time, to a message that is at Nowhere, and returns its delivery count.
	// The store then writes it and calls Index.Moved. If the ref has left its queue or is about to, ReadUnwritten
	// returns false and leaves m alone. It must not block.
	ReadUnwritten func(ref Ref, m *Record) (count uint32, ok bool)

	// Fault lets tests inject errors. It is called before each operation that changes the disk, with
	// the file's name within Dir. If it returns an error, the operation fails with that error;
	// syscall.ENOSPC simulates a full disk.
	Fault func(op Op, file string) error

	Logger *slog.Logger // nil disables logging

	// FS is the file system; nil means the operating system's. On any other, the directory is not locked.
	FS filesys.FS

	JournalBytes int64 // a smaller journal is never rewritten; 0 means 1 MiB

	lock locker
}

// Op is an operation that changes the disk.
type Op string

// The operations that are passed to Options.Fault.
const (
	OpCreate   Op = "create"
	OpWrite    Op = "write"
	OpSync     Op = "sync"
	OpTruncate Op = "truncate"
	OpAllocate Op = "allocate"
	OpRename   Op = "rename"
	OpRemove   Op = "remove"
	OpSyncDir  Op = "syncdir"
)

func (o Options) withDefaults() Options {
	o.SegmentBytes = cmp.Or(o.SegmentBytes, DefaultSegmentBytes)
	o.ReserveBytes = cmp.Or(o.ReserveBytes, DefaultReserveBytes)
	o.JournalBytes = cmp.Or(o.JournalBytes, defaultJournalMin)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.lock = noLock
	if o.FS == nil {
		o.lock = lockDir
		o.FS = filesys.OS{}
	}
	if o.Fault != nil {
		o.FS = faultFS{o.FS, o.Fault}
	}
	return o
}

func (o Options) validate() error {
	var errs []error
	if o.Dir == "" {
		errs = append(errs, errors.New("store: no directory is configured"))
	}
	if o.Interval < 0 {
		errs = append(errs, fmt.Errorf("store: interval %v is negative", o.Interval))
	}
	if o.SegmentBytes < MinSegmentBytes || o.SegmentBytes > MaxSegmentBytes {
		errs = append(errs, fmt.Errorf("store: the segment size is %d bytes: want %d to %d", o.SegmentBytes, int64(MinSegmentBytes), int64(MaxSegmentBytes)))
	}
	if o.ReserveBytes < 0 {
		errs = append(errs, fmt.Errorf("store: reserve of %d bytes is negative", o.ReserveBytes))
	}
	return errors.Join(errs...)
}

// Store is an open data directory, which the caller must Close. Its fields are the state that callers
// share with the committer goroutine.
type Store struct {
	opts  Options
	index Index
	lock  io.Closer
	dir   io.Closer

	notified error // the last pauseError that the committer has passed to Options.OnChange

	mu          sync.Mutex
	next        pending // the group currently being filled
	writing     *group  // the group being written, so that Read can find its messages; may be nil
	segs        segments
	refused     []*transfer // transfers that were not buffered, and that the committer has not seen yet
	wokenUrgent bool        // the committer has been woken for records that a caller is waiting for
	wokenLazy   bool        // the committer has been woken at least for acks and counts
	closing     bool
	full        bool
	missing     bool  // the data directory was deleted or replaced
	cannotOpen  bool  // the next segment could not be opened
	postponing  bool  // an unwritten message waits for space, although the store may accept others
	err         error // set once the store has failed or is closed
	stats       Stats

	wake chan struct{} // wakes the committer; has a buffer of one
	quit chan struct{} // closed by Close
	done chan struct{} // closed when the committer exits

	closeErr error // the committer's final error; read it only after done is closed
}

// Stats holds a store's current size and its counters since Open.
type Stats struct {
	Segments     int
	Bytes        int64 // size of the log on disk
	Live         int64 // number of queued messages, counted once per queue
	PendingBytes int   // bytes waiting to be written
	Full         bool

	Groups uint64 // number of groups written
	Syncs  uint64 // number of fsyncs of the log and the journal
	Copied uint64 // messages moved by compaction
	Torn   int64  // bytes of interrupted writes that Open truncated
}

// Stats returns a snapshot of the store's statistics.
func (s *Store) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.stats
	st.Full = s.full
	st.PendingBytes = max(0, len(s.next.buf)-markBytes)
	if s.writing != nil {
		st.PendingBytes += len(s.writing.buf)
	}
	st.Segments = len(s.segs.list)
	for _, seg := range s.segs.list {
		st.Bytes += seg.size
		st.Live += seg.live
	}
	return st
}

// Full reports whether the disk is full and Append would return ErrFull.
func (s *Store) Full() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.full
}

// Err returns the error that made the store fail, ErrClosed after Close, or nil.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Sync waits until everything passed to the store so far has been synced to disk, regardless of
// Options.Interval. It returns ErrFull if some of it did not fit on the disk.
func (s *Store) Sync(ctx context.Context) error { return s.await(ctx, true) }

// await waits until the pending group has been written, and synced if force or Options.Interval requires it.
func (s *Store) await(ctx context.Context, force bool) error {
	done := make(chan error, 1)
	s.mu.Lock()
	if s.err != nil || s.closing {
		err := cmp.Or(s.err, ErrClosed)
		s.mu.Unlock()
		return err
	}
	s.next.syncs = append(s.next.syncs, done)
	s.next.force = s.next.force || force
	s.wakeLocked(true)
	s.mu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// AwaitRemovals waits until the acks and journal deletions so far are as durable as a confirmed message. If they do
// not fit on the disk, it returns ErrFull within a few ProbeIntervals.
func (s *Store) AwaitRemovals() (err error) {
	for range removalAttempts {
		if err = s.await(context.Background(), false); err == nil {
			break
		}
	}
	return err
}

// Close writes all pending records, notifies their waiters and unlocks the directory. It returns any
// error that prevented writing. Further calls return the same result.
func (s *Store) Close() error {
	s.mu.Lock()
	if !s.closing {
		s.closing = true
		close(s.quit)
	}
	s.mu.Unlock()
	<-s.done
	return s.closeErr
}
