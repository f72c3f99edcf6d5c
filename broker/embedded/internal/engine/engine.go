package engine

import (
	"crypto/rand"
	"encoding/base64"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// Engine holds the exchanges, queues and messages of a broker. Its methods are safe for concurrent
// use.
type Engine struct {
	options  Options
	log      *slog.Logger
	store    *store.Store // nil if the engine is in memory only
	memory   memory
	pressure pressure
	began    int64     // wall-clock time of Open, in Unix microseconds
	opened   time.Time // the time of Open, for measuring elapsed monotonic time
	closed   atomic.Bool
	closing  sync.RWMutex   // write-locked to set closed, read-locked to add to senders
	senders  sync.WaitGroup // goroutines that are sending dead letters

	topology

	withUnreadable sync.Map // an Unreadable for each *Queue that has unreadable messages

	bytesSinceCheck atomic.Int64 // bytes published since throttle last checked the store's backlog

	channels, consumers         atomic.Int64
	published, delivered, acked atomic.Uint64
}

// Open recovers the data in Options.Dir and returns an engine. It returns the errors of store.Open.
func Open(o Options) (*Engine, error) {
	o.defaults()
	e := &Engine{options: o, log: o.Logger}
	e.memory = memory{limit: o.Limits.TransientBytes, pressure: &e.pressure}
	e.topology.e = e
	e.nextID = 1
	e.journal.unsaved = make(map[string]*unsavedKey)
	e.opened = time.Now()
	e.began = e.opened.UnixMicro()
	e.pressure.notify = o.OnBlocked
	e.table.Store(routing.New[*Queue]())
	if o.Dir == "" {
		return e, nil
	}
	return e, e.openStore()
}

// Close stops the timers and writes pending data to disk. Close all channels first. Stored messages
// that are still unacked are delivered again after the next Open.
func (e *Engine) Close() error {
	e.closing.Lock()
	e.closed.Store(true)
	e.closing.Unlock()
	for _, q := range loadTable(&e.table).Queues() {
		q.mu.Lock()
		q.timer.stop()
		q.unreadable.timer.stop()
		q.mu.Unlock()
	}
	e.senders.Wait() // dead-lettered originals must be acked before the store closes
	if e.store == nil {
		return nil
	}
	return e.store.Close()
}

// now returns the engine's time in Unix microseconds. It reads the wall clock only at Open and adds
// monotonic time, so setting the system clock later does not change when messages expire.
func (e *Engine) now() int64 { return e.began + time.Since(e.opened).Microseconds() }

// randomName returns prefix followed by 22 random characters, which is how RabbitMQ generates queue
// names and consumer tags.
func randomName(prefix string) string {
	var b [16]byte
	rand.Read(b[:])
	return prefix + base64.RawURLEncoding.EncodeToString(b[:])
}

// Owner represents a connection as the owner of exclusive queues.
type Owner struct {
	e *Engine

	mu     sync.Mutex
	closed bool
	queues map[*Queue]struct{}
}

// NewOwner returns an owner for a new connection. The caller must close it.
func (e *Engine) NewOwner() *Owner {
	return &Owner{e: e, queues: make(map[*Queue]struct{})}
}

// Close deletes the owner's exclusive queues. Close the owner's channels first.
func (o *Owner) Close() {
	o.mu.Lock()
	o.closed = true
	queues := o.queues
	o.queues = nil
	o.mu.Unlock()
	for q := range queues {
		q.mu.Lock()
		q.markDeleted()
		q.unlock()
		o.e.unregisterQueue(q)
	}
}

// add records q as an exclusive queue of the owner. It reports false if the owner is closed.
func (o *Owner) add(q *Queue) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return false
	}
	o.queues[q] = struct{}{}
	return true
}

func (o *Owner) remove(q *Queue) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.queues, q)
}
