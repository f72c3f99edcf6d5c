package amqp

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	methodFrame, bodyFrame = 1, 3 // frame types
	frameEnd               = 0xCE

	basicDeliver   = 60<<16 | 60                // class and method
	maxDeliver     = 4 + 3*(1+maxShort) + 8 + 1 // its longest payload
	heartbeatFrame = "\x08\x00\x00\x00\x00\x00\x00\xCE"

	// trustedBody is how much room a body gets before it has arrived.
	trustedBody = 1 << 20
)

var errFrame = errors.New("the broker has sent a delivery that is not well formed")

// receiver is the net.Conn that amqp091-go reads from. It takes the deliveries of our consumers
// out of the stream, and leaves all other frames to the library.
//
// The library allocates for each field of a frame, moves the read deadline for each frame and
// hands a delivery through two goroutines. That costs more than all that a pool does with it.
type receiver struct {
	net.Conn

	mu      sync.Mutex
	inboxes map[string]*inbox // by consumer tag

	// Of the library's goroutine that reads.
	in       *bufio.Reader
	pass     int64             // so many bytes of in are the library's
	beat     string            // what it has not read of a heartbeat
	heard    bool              // something has come since the last of those
	arriving map[uint16]*inbox // by channel: a delivery has begun, and is not whole
	filled   []*inbox          // whose pumps have not been woken
	header   []byte            // room for one
}

// inbox is where the deliveries of a lane wait for its pump, so that the connection never waits.
type inbox struct {
	mu   sync.Mutex
	list []*broker.Delivery
	wake chan struct{} // capacity 1; the receiver sends; never closed

	// Of the receiver.
	next          *broker.Delivery
	missing       int64  // bytes of its body; -1 before its content header
	exchange, key string // of the last delivery, as the next one is likely to have them
}

func newReceiver(c net.Conn) *receiver {
	r := &receiver{Conn: c, inboxes: map[string]*inbox{}, arriving: map[uint16]*inbox{}}
	r.in = bufio.NewReaderSize((*socket)(r), filterBytes)
	return r
}

// expect has the deliveries with that consumer tag go to an inbox, until forget.
func (r *receiver) expect(tag string) *inbox {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inboxes[tag] = &inbox{wake: make(chan struct{}, 1)}
	return r.inboxes[tag]
}

func (r *receiver) forget(tag string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.inboxes, tag)
}

// socket is what a receiver reads from.
type socket receiver

// Read wakes the pumps before it waits, so that they get at once all that came at once.
func (s *socket) Read(p []byte) (int, error) {
	for _, box := range s.filled {
		select {
		case box.wake <- struct{}{}:
		default:
		}
	}
	clear(s.filled)
	s.filled, s.heard = s.filled[:0], true
	return s.Conn.Read(p)
}

// Read blocks until there is something for the library. That includes heartbeats in place of
// deliveries: a broker that delivers sends none, and the library would take it for dead.
func (r *receiver) Read(p []byte) (int, error) {
	for r.pass == 0 && r.beat == "" {
		if err := r.frame(); err != nil {
			return 0, err
		}
		if r.pass == 0 && r.heard {
			r.beat, r.heard = heartbeatFrame, false
		}
	}
	if r.beat != "" {
		n := copy(p, r.beat)
		r.beat = r.beat[n:]
		return n, nil
	}
	n, err := r.in.Read(p[:min(int64(len(p)), r.pass)])
	r.pass -= int64(n)
	return n, err
}

// frame reads the next frame if it is of a delivery, and lets it pass otherwise.
func (r *receiver) frame() error {
	head, err := r.in.Peek(frameHead)
	if err != nil {
		return err
	}
	kind, channel, size := head[0], binary.BigEndian.Uint16(head[1:]), int64(binary.BigEndian.Uint32(head[3:]))
	if box := r.arriving[channel]; box != nil {
		if kind != methodFrame {
			return r.content(box, kind, channel, size)
		}
		delete(r.arriving, channel) // by AMQP's rules a method ends a content that is not whole
	}
	if kind == methodFrame && size <= maxDeliver {
		whole, err := r.in.Peek(int(size) + frameRim)
		if err != nil {
			return err
		}
		if box := r.deliver(whole[frameHead:]); box != nil {
			r.arriving[channel] = box
			_, err := r.in.Discard(len(whole))
			return err
		}
	}
	r.pass = size + frameRim
	return nil
}

// deliver begins a delivery and returns its inbox, if the method is a basic.deliver for one.
func (r *receiver) deliver(method []byte) *inbox {
	f := cursor[[]byte]{rest: method}
	if f.number(4) != basicDeliver {
		return nil
	}
	consumer, tag, bits, exchange, key := f.short(), f.number(8), f.number(1), f.short(), f.short()
	r.mu.Lock()
	box := r.inboxes[string(consumer)]
	r.mu.Unlock()
	if box == nil || f.number(1) != frameEnd {
		return nil
	}
	if box.exchange != string(exchange) || box.key != string(key) {
		box.exchange, box.key = string(exchange), string(key)
	}
	box.next, box.missing = &broker.Delivery{Tag: tag, Redelivered: bits&1 != 0, Exchange: box.exchange, RoutingKey: box.key}, -1
	return box
}

// content reads the content header of a delivery, or a part of its body.
func (r *receiver) content(box *inbox, kind byte, channel uint16, size int64) (err error) {
	switch d := box.next; {
	case size > maxHeader:
		err = errFrame
	case kind == headerFrame && box.missing < 0:
		if r.header, err = r.payload(r.header[:0], int(size)); err == nil {
			box.missing, err = readProperties(r.header, &d.Properties)
		}
		d.Body = make([]byte, 0, max(0, min(box.missing, trustedBody)))
	case kind == bodyFrame && size <= box.missing:
		d.Body, err = r.payload(d.Body, int(size))
		box.missing -= size
	default:
		err = errFrame
	}
	if err != nil || box.missing > 0 {
		return err
	}
	delete(r.arriving, channel)
	box.mu.Lock()
	defer box.mu.Unlock()
	if box.list, box.next = append(box.list, box.next), nil; len(box.list) == 1 {
		r.filled = append(r.filled, box)
	}
	return nil
}

// payload reads a frame and appends its payload.
func (r *receiver) payload(to []byte, size int) ([]byte, error) {
	_, _ = r.in.Discard(frameHead) // it was peeked at
	to = slices.Grow(to, size)[:len(to)+size]
	if _, err := io.ReadFull(r.in, to[len(to)-size:]); err != nil {
		return nil, err
	}
	end, err := r.in.ReadByte()
	if err == nil && end != frameEnd {
		err = errFrame
	}
	return to, err
}

// take returns what waits, and keeps the room of what it returned before.
func (b *inbox) take(before []*broker.Delivery) []*broker.Delivery {
	clear(before)
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.list
	b.list = before[:0]
	return list
}

// pump hands on what one lane receives. The library sees none of its deliveries: it only closes
// ended, when it has read the frame that comes after the last one.
func (c *consumer) pump(l *lane, box *inbox, ended <-chan amqp091.Delivery) {
	defer l.conn.in.forget(l.tag)
	var list []*broker.Delivery
	for more := true; more; {
		select {
		case <-box.wake:
		case _, more = <-ended:
		}
		list = box.take(list)
		for _, d := range list {
			l.last.Store(d.Tag)
			d.Tag, d.Queue = l.index<<laneShift|d.Tag, c.queue
			if c.settler.republisher != nil {
				c.settler.track(d)
			}
			select {
			case c.out <- d: // there is room: the broker keeps to the prefetch
			case <-c.done:
				return
			}
		}
	}
}
