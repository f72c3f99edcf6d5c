package embedded

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

const (
	writeChunk = 256 << 10 // bytes written under one write deadline
	keepBuffer = 256 << 10 // a buffer with more capacity than this is freed, not reused
)

// sendBuffer holds the frames waiting to be written to a connection. Any goroutine may append whole
// frames, and only the writer goroutine waits for the network. Its size is bounded in two ways:
// deliveries pause while full reports true, and the connection's reader calls waitForRoom before it
// reads another request.
type sendBuffer struct {
	limit int

	mu         sync.Mutex
	work       sync.Cond   // wakes the writer when there is something to write
	room       sync.Cond   // wakes the reader when the writer has taken buf
	buf        []byte      // frames to write next
	large      []largeBody // bodies that belong between those frames
	largeBytes int         // their size
	replies    int         // bytes in buf and large that are replies rather than deliveries
	writing    int         // bytes that the writer is currently writing
	confirms   []*channel  // channels with confirms to flush, without duplicates
	stalled    []*channel  // channels whose deliveries are paused by a full buffer, without duplicates
	ending     bool        // the writer must write what is buffered and then return
	stopped    bool        // the writer has stopped; further frames are discarded

	sent atomic.Uint64 // number of buffers written, for the heartbeat check
}

// largeBody is a body that is not copied into the buffer. The writer splits it into frames.
type largeBody struct {
	at       int // its place in the buffer
	channel  uint16
	frameMax uint32
	data     []byte
}

// content appends the header and the body of a message. The caller must hold mu.
func (w *sendBuffer) content(ch *channel, props, body []byte) {
	if len(body) <= engine.LargeBody || ch.conn.frameMax <= wire.FrameOverhead || w.stopped {
		w.buf = wire.AppendContent(w.buf, ch.id, wire.ClassBasic, props, body, ch.conn.frameMax)
		return
	}
	w.buf = wire.AppendContentHeader(w.buf, ch.id, wire.ClassBasic, props, uint64(len(body)))
	w.large = append(w.large, largeBody{len(w.buf), ch.id, ch.conn.frameMax, body})
	w.largeBytes += len(body)
}

// replyContent is like content for a message that is a reply. It counts a large body, which countReply does not see.
func (w *sendBuffer) replyContent(ch *channel, props, body []byte) {
	before := w.largeBytes
	w.content(ch, props, body)
	w.replies += w.largeBytes - before
}

func newSendBuffer(limit int) *sendBuffer {
	w := &sendBuffer{limit: limit}
	w.work.L = &w.mu
	w.room.L = &w.mu
	return w
}

// method appends a method frame.
func (w *sendBuffer) method(channel uint16, m wire.Method) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.methodLocked(channel, m)
}

func (w *sendBuffer) methodLocked(channel uint16, m wire.Method) {
	before := len(w.buf)
	w.buf = wire.AppendMethodFrame(w.buf, channel, m)
	w.countReply(before)
}

// countReply counts the bytes appended after offset before as reply bytes, and wakes the writer. The
// caller must hold mu.
func (w *sendBuffer) countReply(before int) {
	if w.stopped {
		w.buf = w.buf[:0]
		return
	}
	w.replies += len(w.buf) - before
	w.work.Signal()
}

// raw appends bytes that are not a method frame, such as the protocol header or a heartbeat.
func (w *sendBuffer) raw(b []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := len(w.buf)
	w.buf = append(w.buf, b...)
	w.countReply(before)
}

// full reports whether the buffer is too full for more deliveries. If so, it records ch, so that the
// writer resumes the channel when there is room.
func (w *sendBuffer) full(ch *channel) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.buf)+w.largeBytes+w.writing < w.limit || w.stopped {
		return false
	}
	if !ch.stalled {
		ch.stalled = true
		w.stalled = append(w.stalled, ch)
	}
	return true
}

// confirm asks the writer to flush the publisher confirms of ch.
func (w *sendBuffer) confirm(ch *channel) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.confirms = append(w.confirms, ch)
	w.work.Signal()
}

// waitForRoom blocks while the buffer is full of replies that the client has not read.
func (w *sendBuffer) waitForRoom() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.replies >= w.limit && !w.stopped {
		w.room.Wait()
	}
}

// buffered returns the number of bytes not yet written to the socket.
func (w *sendBuffer) buffered() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.buf) + w.largeBytes + w.writing
}

// end tells the writer to write what is buffered and then return.
func (w *sendBuffer) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ending = true
	w.work.Signal()
}

// run is the writer's loop. It writes to nc until end is called or a write fails. The timeout applies
// to each writeChunk bytes.
func (w *sendBuffer) run(nc net.Conn, timeout func() time.Duration) error {
	var spare []byte
	for {
		buf, large, confirms, ok := w.take(spare)
		if !ok {
			return nil
		}
		for _, ch := range confirms {
			ch.flushConfirms()
		}
		if len(buf) == 0 {
			continue
		}
		err := writeFrames(nc, buf, large, timeout)
		w.sent.Add(1)
		if spare = buf[:0]; cap(spare) > keepBuffer {
			spare = nil
		}
		resume := w.written(err)
		if err != nil {
			return err
		}
		for _, ch := range resume {
			ch.engine.Resume()
		}
	}
}

// take waits for work and returns the buffered frames, leaving spare as the new buffer. If channels
// have confirms to flush, it returns only those channels, so that their confirms are included in the
// next write.
func (w *sendBuffer) take(spare []byte) (buf []byte, large []largeBody, confirms []*channel, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.buf) == 0 && len(w.confirms) == 0 {
		if w.ending {
			w.stopped = true
			return nil, nil, nil, false
		}
		w.work.Wait()
	}
	if len(w.confirms) > 0 {
		confirms, w.confirms = w.confirms, nil
		return nil, nil, confirms, true
	}
	buf, w.buf = w.buf, spare
	large, w.large = w.large, nil
	w.writing = len(buf) + w.largeBytes
	w.largeBytes = 0
	w.replies = 0
	w.room.Broadcast()
	return buf, large, nil, true
}

// written records the result of a write and returns the stalled channels that may deliver again.
func (w *sendBuffer) written(err error) []*channel {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writing = 0
	if err != nil {
		w.stopped = true
		w.buf = nil
		w.large = nil
		w.largeBytes = 0
		w.replies = 0
		w.room.Broadcast()
	}
	if len(w.buf)+w.largeBytes >= w.limit {
		return nil
	}
	resume := w.stalled
	w.stalled = nil
	for _, ch := range resume {
		ch.stalled = false
	}
	return resume
}

// writeFrames writes buf, with the large bodies in their places.
func writeFrames(nc net.Conn, buf []byte, large []largeBody, timeout func() time.Duration) error {
	from := 0
	var frame []byte
	for _, b := range large {
		if err := writeAll(nc, buf[from:b.at], timeout); err != nil {
			return err
		}
		from = b.at
		for part := range slices.Chunk(b.data, int(b.frameMax-wire.FrameOverhead)) {
			frame = wire.AppendBody(frame[:0], b.channel, part, b.frameMax)
			if err := writeAll(nc, frame, timeout); err != nil {
				return err
			}
		}
	}
	return writeAll(nc, buf[from:], timeout)
}

func writeAll(nc net.Conn, buf []byte, timeout func() time.Duration) error {
	for len(buf) > 0 {
		n := min(len(buf), writeChunk)
		if err := nc.SetWriteDeadline(time.Now().Add(timeout())); err != nil {
			return err
		}
		if _, err := nc.Write(buf[:n]); err != nil {
			return err
		}
		buf = buf[n:]
	}
	return nil
}
