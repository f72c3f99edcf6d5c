package spool

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// DefaultMaxBytes is the default of Options.MaxBytes.
const DefaultMaxBytes = 256 << 20

// Options configures a Spool. Only Dir is required.
type Options struct {
	// Dir is the spool directory. If it is missing, it is created with mode 0700.
	Dir string
	// MaxBytes limits the total size of the directory's files. Default: 256 MiB.
	MaxBytes int64
	// Logger receives reports of damaged files, disk errors and a full spool. Default: no logging.
	Logger *slog.Logger
}

var (
	// ErrFull means that the message would exceed MaxBytes or that the disk is full.
	ErrFull = errors.New("the spool is full")
	// ErrClosed means that the Spool was closed or has failed permanently.
	ErrClosed = errors.New("the spool is closed")
)

// Spool manages the messages that this process owns in a spool directory. All methods are safe for
// concurrent use.
type Spool struct {
	o    Options
	disk disk
	wake chan struct{} // capacity 1; signals that the committer has work
	done chan struct{} // closed when the committer has exited

	mu          sync.Mutex
	changed     chan struct{} // closed and replaced when a message is ready
	failure     error         // non-nil once Put accepts no more messages
	puts        []*put        // messages waiting to be written
	marks       []*entry      // finished messages waiting for their "done" record
	orphans     bool          // the committer should look for segments left by other processes
	ready       list.List     // *entry values that are ready to publish, oldest first
	later       retryHeap     // messages waiting for a retry
	held        int
	unconfirmed int       // number of messages published and not yet confirmed
	loggedFull  time.Time // when ErrFull was last logged
	stats       broker.SpoolStats
	entries     map[*entry]struct{} // all messages that are not done; Stats finds the oldest here

	delays delayqueue.Declarer // declares the delay queues for delayed messages

	active   *segment              // receives the next message; used only by the committer
	foreign  map[string]bool       // foreign files that were already logged; used only by the committer
	unmarked int                   // see Unmarked; used only by the committer
	segments map[*segment]struct{} // all segments that this process owns; used only by the committer
}

var _ broker.Spool = (*Spool)(nil)

// put is a message that is waiting to be written.
type put struct {
	payload []byte
	at      time.Time
	done    func(func(bool), error)
}

// entry is a message that is stored on disk.
type entry struct {
	in       *segment
	at, size int64
	put      time.Time
	tries    int
	due      time.Time // time of the next retry
	lost     bool      // the record could not be read
}

// Open opens a spool directory and takes over the messages left by processes that have exited. The
// caller must close the Spool.
func Open(o Options) (*Spool, error) { return open(o, osDisk{}) }

func open(o Options, d disk) (*Spool, error) {
	o.MaxBytes = cmp.Or(o.MaxBytes, DefaultMaxBytes)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Dir == "" || o.MaxBytes < minBytes {
		return nil, fmt.Errorf("spool: a directory and a size limit of at least %d bytes are required", minBytes)
	}
	if err := d.MakeDir(o.Dir); err != nil {
		return nil, fmt.Errorf("spool: %w", err)
	}
	s := &Spool{
		o: o, disk: d, wake: make(chan struct{}, 1), done: make(chan struct{}),
		changed: make(chan struct{}), entries: map[*entry]struct{}{}, segments: map[*segment]struct{}{},
		foreign: map[string]bool{},
	}
	if err := s.adopt(); err != nil {
		for g := range s.segments {
			s.close(g)
		}
		return nil, err
	}
	// Goroutines: the committer, which alone modifies the files. It exits at Close, and fails all
	// queued Put calls however it exits.
	go s.commit()
	return s, nil
}

// minBytes is the smallest allowed value of Options.MaxBytes.
const minBytes = 64 << 10

// Put writes p to disk and calls done once. done receives either a release function, once p is
// durable, or an error, which may wrap [ErrFull], [ErrClosed] or [broker.ErrInvalid]. p is held back
// until the caller calls release: with true to publish it, or with false to discard it.
//
// Put does not block. done runs on a goroutine of the Spool and must not block. Do not modify p until
// done is called.
func (s *Spool) Put(p *broker.Publication, done func(release func(keep bool), err error)) {
	now := time.Now()
	payload, err := encode(p, now)
	if err == nil {
		err = amqp.Check(p)
	}
	if err == nil && len(payload) > maxPayload {
		err = fmt.Errorf("%w: a message of %d bytes", broker.ErrInvalid, len(payload))
	}
	if err != nil {
		done(nil, fmt.Errorf("spool: %w", err))
		return
	}
	s.mu.Lock()
	failure := s.failure
	if failure == nil {
		s.puts = append(s.puts, &put{payload, now, done})
	}
	s.mu.Unlock()
	if failure != nil {
		done(nil, failure)
		return
	}
	s.wakeCommitter()
}

// wakeCommitter signals the committer without blocking.
func (s *Spool) wakeCommitter() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Dir returns the directory of the spool.
func (s *Spool) Dir() string { return s.o.Dir }

// Pending returns how many of this process's messages are waiting to be published or confirmed. It
// does not count messages that have not been released.
func (s *Spool) Pending() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ready.Len() + len(s.later) + s.unconfirmed
}

// Behind reports whether messages are waiting for their first publish attempt. A message sent
// directly to the broker would overtake them, and would be no more likely to succeed.
func (s *Spool) Behind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ready.Len() > 0
}

// Stats returns the current statistics without accessing the disk.
func (s *Spool) Stats() broker.SpoolStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.stats
	st.MaxBytes = s.o.MaxBytes
	st.Messages = len(s.entries)
	st.Held = s.held
	st.Retrying = len(s.later)
	for e := range s.entries {
		if st.Oldest.IsZero() || e.put.Before(st.Oldest) {
			st.Oldest = e.put
		}
	}
	return st
}

// Close finishes the pending writes and unlocks the segments for the next process. When it returns,
// every earlier Put has been accepted or refused. Close also makes Flush return.
//
// Close the session first. A message that is confirmed after Close is published again by the next
// process.
func (s *Spool) Close() error {
	s.fail(ErrClosed)
	<-s.done
	return nil
}

// Unmarked returns how many published or dropped messages are still in their files as if they were waiting, because of
// errors of the disk. The next process publishes them. Call it after Close.
func (s *Spool) Unmarked() int { return s.unmarked }

// fail makes all later Put calls fail with err.
func (s *Spool) fail(err error) {
	s.mu.Lock()
	if s.failure == nil {
		s.failure = err
	}
	s.mu.Unlock()
	s.wakeCommitter()
}

// addReady appends e to the messages that are ready to publish. The caller holds s.mu.
func (s *Spool) addReady(e *entry) {
	s.ready.PushBack(e)
	s.changedLocked()
}

func (s *Spool) changedLocked() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// release returns the release function for e that Put passes to its callback.
func (s *Spool) release(e *entry) func(bool) {
	var once sync.Once
	return func(keep bool) {
		once.Do(func() {
			s.mu.Lock()
			s.held--
			if keep {
				s.addReady(e)
			} else {
				s.stats.Withdrawn++
				s.markLocked(e)
			}
			s.mu.Unlock()
			s.wakeCommitter()
		})
	}
}

// markLocked queues a "done" record for e. The caller holds s.mu.
func (s *Spool) markLocked(e *entry) {
	delete(s.entries, e)
	s.marks = append(s.marks, e)
}
