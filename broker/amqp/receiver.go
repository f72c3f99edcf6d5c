package amqp

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"net"
	"runtime/debug"
	"slices"
	"sync"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	methodFrame, bodyFrame = 1, 3 // frame types
	frameEnd               = 0xCE

	basicDeliver   = 60<<16 | 60                // class id and method id
	maxDeliver     = 4 + 3*(1+maxShort) + 8 + 1 // maximum payload size of basic.deliver
	heartbeatFrame = "\x08\x00\x00\x00\x00\x00\x00\xCE"

	// trustedBody is the most memory that is allocated for a body before its data has arrived.
	trustedBody = 1 << 20
	// A body above largeBody gets its whole buffer once trustedBody bytes have arrived, up to RabbitMQ's highest limit.
	largeBody, largestBody = 16 << 20, 512 << 20
)

var errFrame = errors.New("the broker has sent a malformed delivery")

// receiver is the net.Conn that amqp091-go reads from. It decodes the deliveries for our consumers
// itself, and passes all other frames on to amqp091-go.
//
// amqp091-go allocates for each field of a frame, resets the read deadline for each frame, and passes
// each delivery through two goroutines. That took more CPU time than everything else a pool does with
// a delivery.
type receiver struct {
	net.Conn

	mu      sync.Mutex
	inboxes map[string]*inbox // by consumer tag

	// These fields are used only by amqp091-go's reader goroutine.
	in        *bufio.Reader
	pass      int64             // number of upcoming bytes to pass on to amqp091-go
	heartbeat string            // unread rest of a synthetic heartbeat frame
	gotData   bool              // data has arrived since the last synthetic heartbeat
	arriving  map[uint16]*inbox // incomplete deliveries, by channel number
	filled    []*inbox          // inboxes with new deliveries whose pumps have not been woken yet
	header    []byte            // reusable buffer for a content header
}

// inbox buffers the deliveries of one channel for its pump, so that reading from the connection never
// blocks.
type inbox struct {
	mu   sync.Mutex
	list []*broker.Delivery
	wake chan struct{} // capacity 1; the receiver sends; never closed

	// These fields are used only by the receiver, while it assembles the delivery in next.
	next          *broker.Delivery
	missing       int64  // body bytes still to read; -1 before the content header
	exchange, key string // route of the previous delivery, reused to avoid allocations
}

func newReceiver(c net.Conn) *receiver {
	r := &receiver{Conn: c, inboxes: map[string]*inbox{}, arriving: map[uint16]*inbox{}}
	r.in = bufio.NewReaderSize((*wakingReader)(r), filterBytes)
	return r
}

// expect returns a new inbox that receives the deliveries with the given consumer tag, until forget
// is called.
func (r *receiver) expect(tag string) *inbox {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inboxes[tag] = &inbox{wake: make(chan struct{}, 1)}
	return r.inboxes[tag]
}

// share makes the inbox of the consumer tag other receive the deliveries with tag too.
func (r *receiver) share(tag, other string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inboxes[tag] = r.inboxes[other]
}

// forgetInbox forgets all consumer tags of an inbox.
func (r *receiver) forgetInbox(box *inbox) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.inboxes, func(_ string, each *inbox) bool { return each == box })
}

func (r *receiver) forget(tag string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.inboxes, tag)
}

// wakingReader is the receiver's view of the underlying connection. It wakes the pumps before each
// read.
type wakingReader receiver

// Read wakes the pumps just before it may block, so that deliveries that arrived together are handed
// over as one batch.
func (s *wakingReader) Read(p []byte) (int, error) {
	for _, box := range s.filled {
		select {
		case box.wake <- struct{}{}:
		default:
		}
	}
	clear(s.filled)
	s.filled = s.filled[:0]
	s.gotData = true
	return s.Conn.Read(p)
}

// Read blocks until there is data for amqp091-go. It inserts heartbeat frames in place of the
// deliveries it removes. A broker sends no heartbeats while it delivers, so amqp091-go would
// otherwise consider the connection dead.
func (r *receiver) Read(p []byte) (int, error) {
	for r.pass == 0 && r.heartbeat == "" {
		if err := r.frame(); err != nil {
			return 0, err
		}
		if r.pass == 0 && r.gotData {
			r.heartbeat = heartbeatFrame
			r.gotData = false
		}
	}
	if r.heartbeat != "" {
		n := copy(p, r.heartbeat)
		r.heartbeat = r.heartbeat[n:]
		return n, nil
	}
	n, err := r.in.Read(p[:min(int64(len(p)), r.pass)])
	r.pass -= int64(n)
	return n, err
}

// frame consumes the next frame if it belongs to one of our deliveries. Otherwise it marks the frame
// to be passed on to amqp091-go.
func (r *receiver) frame() error {
	head, err := r.in.Peek(frameHead)
	if err != nil {
		return err
	}
	kind := head[0]
	channel := binary.BigEndian.Uint16(head[1:])
	size := int64(binary.BigEndian.Uint32(head[3:]))
	if box := r.arriving[channel]; box != nil {
		if kind != methodFrame {
			return r.content(box, kind, channel, size)
		}
		delete(r.arriving, channel) // in AMQP, a method frame aborts an incomplete message
	}
	if kind == methodFrame && size <= maxDeliver {
		whole, err := r.in.Peek(int(size) + frameOverhead)
		if err != nil {
			return err
		}
		if box := r.deliver(whole[frameHead:]); box != nil {
			r.arriving[channel] = box
			_, err := r.in.Discard(len(whole))
			return err
		}
	}
	r.pass = size + frameOverhead
	return nil
}

// deliver starts a new delivery and returns its inbox, if method is a basic.deliver for one of our
// consumers. Otherwise it returns nil.
func (r *receiver) deliver(method []byte) *inbox {
	f := cursor[[]byte]{rest: method}
	if f.number(4) != basicDeliver {
		return nil
	}
	consumer := f.short()
	tag := f.number(8)
	bits := f.number(1)
	exchange := f.short()
	key := f.short()
	r.mu.Lock()
	box := r.inboxes[string(consumer)]
	r.mu.Unlock()
	if box == nil || f.number(1) != frameEnd {
		return nil
	}
	if box.exchange != string(exchange) || box.key != string(key) {
		box.exchange = string(exchange)
		box.key = string(key)
	}
	box.next = &broker.Delivery{Tag: tag, Redelivered: bits&1 != 0, Exchange: box.exchange, RoutingKey: box.key}
	box.missing = -1
	return box
}

// content reads the content header of a delivery, or one frame of its body.
func (r *receiver) content(box *inbox, kind byte, channel uint16, size int64) (err error) {
	d := box.next
	switch {
	case size > maxHeader:
		err = errFrame
	case kind == headerFrame && box.missing < 0:
		if r.header, err = r.payload(r.header[:0], int(size)); err == nil {
			box.missing, err = readProperties(r.header, &d.Properties)
		}
		d.Body = make([]byte, 0, max(0, min(box.missing, trustedBody)))
	case kind == bodyFrame && size <= box.missing:
		if whole := int64(len(d.Body)) + box.missing; whole > largeBody && whole <= largestBody && len(d.Body)+int(size) > cap(d.Body) {
			debug.FreeOSMemory() // the garbage collector would keep earlier large bodies until the heap has doubled
			d.Body = append(make([]byte, 0, whole), d.Body...)
		}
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

// payload reads one frame and appends its payload to the given slice.
func (r *receiver) payload(to []byte, size int) ([]byte, error) {
	_, _ = r.in.Discard(frameHead) // cannot fail, because these bytes were already peeked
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

// take returns the buffered deliveries. before is the previous result, which becomes the new buffer.
func (b *inbox) take(before []*broker.Delivery) []*broker.Delivery {
	clear(before)
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.list
	b.list = before[:0]
	return list
}

// pump forwards the deliveries of one channel to c.out. amqp091-go never sees them, so it sends
// nothing on ended. It only closes ended when the subscription is over, which is after the last
// delivery has reached the inbox.
func (c *consumer) pump(l *consumerChannel, box *inbox, ended <-chan amqp091.Delivery) {
	defer l.conn.in.forgetInbox(box)
	var list []*broker.Delivery
	for more := true; more; {
		select {
		case <-box.wake:
		case <-ended:
			select {
			case ended = <-l.renewed:
			default:
				more = false
			}
		}
		list = box.take(list)
		for _, d := range list {
			l.last.Store(d.Tag)
			d.Tag = l.index<<channelShift | d.Tag
			d.Queue = c.queue
			restorePriority(d)
			if c.settler.republisher != nil {
				c.settler.track(d)
			}
			select {
			case c.out <- d: // blocks only after Renew, because the broker respects the prefetch count
			case <-c.done:
				return
			}
		}
	}
}
