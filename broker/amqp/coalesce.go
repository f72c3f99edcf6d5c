package amqp

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// maxBufferedBytes is the buffer size at which publishers have to wait.
	maxBufferedBytes = 256 << 10
	// chunkBytes is the most that one system call writes. The write deadline applies per chunk, so
	// that a slow peer is not disconnected while it makes progress.
	chunkBytes = 256 << 10
	// keepBytes is the capacity of the largest buffer that is kept for reuse.
	keepBytes = 1 << 20
)

// coalescer is the net.Conn that amqp091-go writes to. Write never blocks: it appends to a buffer,
// which a separate goroutine writes to the socket.
//
// This solves two problems. amqp091-go flushes after every frame, which costs one system call per
// ack. It also holds the channel's and the connection's mutex while it writes, so a peer that stops
// reading would block Publish, Ack and even Close forever. Here, the goroutine's write deadline turns
// a stuck peer into an error and closes the socket.
//
// The writers keep the buffer bounded: publishers call awaitRoom, acks are limited by the prefetch
// count, and all other frames are small. Only while a large body is published, Write waits for room.
type coalescer struct {
	net.Conn
	timeout time.Duration

	mu          sync.Mutex
	buf         []byte        // data that the goroutine has not written yet
	err         error         // the error that broke the connection
	closing     bool          // Close was called: write the remaining data and stop
	peerBlocked bool          // the broker has blocked the connection: ignore write timeouts
	largeBodies int           // the number of large bodies that are being published
	hasRoom     chan struct{} // non-nil while a publisher waits; closed when the buffer has room

	wake    chan struct{} // capacity 1; signals that buf has data or that closing is set
	flushed chan struct{} // closed when the goroutine exits
}

func newCoalescer(c net.Conn, timeout time.Duration) *coalescer {
	w := &coalescer{
		Conn: c, timeout: timeout,
		wake: make(chan struct{}, 1), flushed: make(chan struct{}),
	}
	// Goroutines: writes what was buffered; ends when the connection is closed.
	go w.loop()
	return w
}

// Write appends p to the buffer without blocking, except as limitBuffer says. Any error comes from an earlier write.
func (w *coalescer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.largeBodies > 0 && len(w.buf) >= maxBufferedBytes && w.err == nil && !w.closing && !w.peerBlocked {
		hasRoom := w.roomSignal()
		w.mu.Unlock()
		<-hasRoom
		w.mu.Lock()
	}
	switch {
	case w.err != nil:
		return 0, w.err
	case w.closing:
		return 0, net.ErrClosed
	}
	if len(w.buf) == 0 {
		w.signal()
	}
	w.buf = append(w.buf, p...)
	return len(p), nil
}

// limitBuffer makes Write wait for room until release is called, so that the buffer holds no copy of a large body.
// The write timeout limits that wait. It does not apply to a connection that the broker has blocked, so Write
// does not wait then.
func (w *coalescer) limitBuffer() (release func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.largeBodies++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.largeBodies--
	}
}

// roomSignal returns the channel that wakeWaiting closes. The caller of both holds mu.
func (w *coalescer) roomSignal() <-chan struct{} {
	if w.hasRoom == nil {
		w.hasRoom = make(chan struct{})
	}
	return w.hasRoom
}

func (w *coalescer) wakeWaiting() {
	if w.hasRoom != nil {
		close(w.hasRoom)
		w.hasRoom = nil
	}
}

func (w *coalescer) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// loop writes the buffered data until a write fails or the connection is closed.
func (w *coalescer) loop() {
	defer close(w.flushed)
	var spare []byte
	for range w.wake {
		w.mu.Lock()
		out := w.buf
		closing := w.closing
		broken := w.err != nil
		w.buf = spare[:0]
		w.wakeWaiting()
		w.mu.Unlock()
		if broken {
			return
		}
		if err := w.writeAll(out); err != nil {
			w.fail(err)
			return
		}
		if closing {
			return
		}
		spare = out
		if cap(spare) > keepBytes {
			spare = nil
		}
	}
}

func (w *coalescer) writeAll(out []byte) error {
	for len(out) > 0 {
		if err := w.Conn.SetWriteDeadline(time.Now().Add(w.timeout)); err != nil {
			return err
		}
		n, err := w.Conn.Write(out[:min(len(out), chunkBytes)])
		out = out[n:]
		if err != nil && !(errors.Is(err, os.ErrDeadlineExceeded) && w.isPeerBlocked()) {
			return err
		}
	}
	return nil
}

// fail makes all later writes return err, and closes the socket. That wakes amqp091-go's reader,
// which would not notice the failure otherwise.
func (w *coalescer) fail(err error) {
	w.mu.Lock()
	if w.err == nil {
		w.err = err
	}
	w.buf = nil
	w.wakeWaiting()
	w.mu.Unlock()
	w.Conn.Close() // the connection is already broken, so the error does not matter
}

// failure returns the write error that broke the connection, if there was one.
func (w *coalescer) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if errors.Is(w.err, net.ErrClosed) {
		return nil // the client closed the socket itself, which is not a failure
	}
	return w.err
}

// awaitRoom blocks until the buffer is below maxBufferedBytes or ctx ends.
func (w *coalescer) awaitRoom(ctx context.Context) error {
	for {
		w.mu.Lock()
		if w.err != nil || len(w.buf) < maxBufferedBytes {
			defer w.mu.Unlock()
			return w.err
		}
		hasRoom := w.roomSignal()
		w.mu.Unlock()
		select {
		case <-hasRoom:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// setPeerBlocked turns the write timeout off (true) or back on (false). RabbitMQ stops reading for as
// long as it blocks a connection. A dead peer is still detected by its missing heartbeats.
func (w *coalescer) setPeerBlocked(on bool) {
	w.mu.Lock()
	w.peerBlocked = on
	w.wakeWaiting()
	w.mu.Unlock()
}

func (w *coalescer) isPeerBlocked() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.peerBlocked && !w.closing
}

// Close waits at most the write timeout for the buffered data to be written, and closes the socket.
func (w *coalescer) Close() error {
	w.mu.Lock()
	w.closing = true
	w.wakeWaiting()
	w.mu.Unlock()
	w.signal()
	t := time.NewTimer(w.timeout)
	defer t.Stop()
	select {
	case <-w.flushed:
	case <-t.C:
	}
	return w.Conn.Close()
}

// abort closes the socket immediately and discards the buffered data.
func (w *coalescer) abort() {
	w.fail(net.ErrClosed)
	w.signal() // wakes the goroutine, which sees the error and exits
}

// SetDeadline sets only the read deadline, because the coalescer manages the write deadline.
func (w *coalescer) SetDeadline(t time.Time) error { return w.Conn.SetReadDeadline(t) }

// SetWriteDeadline does nothing, because the coalescer manages the write deadline.
func (w *coalescer) SetWriteDeadline(time.Time) error { return nil }
