package embedded

import (
	"bytes"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// initialBodySize is the initial size of the buffer for a large body. The buffer grows only as data
// arrives, so a client cannot reserve memory just by announcing a large body.
const initialBodySize = 4 << 10

// A body of more than engine.LargeBody bytes gets its whole buffer once reserveAfter bytes have arrived.
const reserveAfter = 4 << 20

// content assembles a published message from basic.publish and the header frame and body frames that
// follow it.
type content struct {
	state contentState

	exchange, key        string
	mandatory, immediate bool

	props     []byte // encoded properties; shared with the previous message if identical
	body      []byte
	buffer    []byte // see engine.Publish.Buffer
	remaining uint64 // body bytes not yet received
}

type contentState uint8

const (
	contentNone contentState = iota
	contentHeader
	contentBody
)

// begin starts a new message with the exchange, routing key and flags of m. The header and body
// follow in the next frames.
func (c *content) begin(m *wire.BasicPublish) {
	c.state = contentHeader
	c.exchange = m.Exchange
	c.key = m.RoutingKey
	c.mandatory = m.Mandatory
	c.immediate = m.Immediate
}

// expected reports whether the next frame must be a content header or body frame.
func (c *content) expected() bool { return c.state != contentNone }

// size returns the number of body bytes received or reserved so far.
func (c *content) size() int {
	if c.buffer != nil {
		return cap(c.body)
	}
	return len(c.body)
}

// add consumes a header or body frame and reports whether the message is now complete.
func (c *content) add(ch *channel, f wire.Frame) (whole bool, err error) {
	if c.state == contentHeader {
		err = c.addHeader(ch, f)
	} else {
		err = c.addBody(ch, f)
	}
	if err != nil || c.remaining > 0 {
		return false, err
	}
	c.state = contentNone
	ch.conn.partialBytes -= c.size()
	return true, nil
}

func (c *content) addHeader(ch *channel, f wire.Frame) error {
	if f.Type != wire.FrameHeader {
		return failf(wire.CodeUnexpectedFrame, "expected content header for class %d, got non content header frame instead", wire.ClassBasic)
	}
	h, err := wire.ParseContentHeader(f.Payload)
	if err != nil {
		return err
	}
	if h.Class != wire.ClassBasic {
		return failf(wire.CodeUnexpectedFrame, "expected content header for class %d, got one for class %d instead", wire.ClassBasic, h.Class)
	}
	if limit := ch.conn.b.o.Limits.MessageBytes; h.BodySize > uint64(limit) {
		c.state = contentNone
		c.remaining = 0
		return failf(wire.CodePreconditionFailed, "message size %d is larger than configured max size %d", h.BodySize, limit)
	}
	if ch.conn.b.alarms.active.Load() {
		ch.conn.throttled = true
	}
	if !bytes.Equal(c.props, h.Raw) {
		c.props = bytes.Clone(h.Raw)
	}
	c.state = contentBody
	c.remaining = h.BodySize
	c.body = nil
	c.buffer = nil
	return nil
}

// addBody appends a body frame. A body that is small, or fits in one frame, needs a single
// allocation. Otherwise the buffer doubles as data arrives, up to the size announced in the header.
func (c *content) addBody(ch *channel, f wire.Frame) error {
	if f.Type != wire.FrameBody {
		return failf(wire.CodeUnexpectedFrame, "expected content body, got non content body frame instead")
	}
	n := uint64(len(f.Payload))
	if n > c.remaining {
		return failf(wire.CodeUnexpectedFrame, "content body is longer than its header says")
	}
	before := c.size()
	whole := len(c.body) + int(c.remaining) //nolint:gosec // addHeader has checked it
	reserves := c.buffer == nil && whole > engine.LargeBody && len(c.body)+len(f.Payload) > reserveAfter
	after := max(before, len(c.body)+len(f.Payload))
	if reserves {
		after = whole
	}
	if limit := 2 * ch.conn.b.o.Limits.MessageBytes; ch.conn.partialBytes+after-before > limit {
		return failf(wire.CodeResourceError, "incomplete messages on this connection are larger than %d bytes together", limit)
	}
	if reserves {
		var body []byte
		c.buffer, body = ch.conn.b.engine.NewLargeBody(whole)
		c.body = append(body, c.body...)
	} else if have := uint64(len(c.body)); have+n > uint64(cap(c.body)) {
		room := max(2*have, have+n, initialBodySize)
		c.body = append(make([]byte, 0, min(room, have+c.remaining)), c.body...)
	}
	c.body = append(c.body, f.Payload...)
	c.remaining -= n
	ch.conn.partialBytes += after - before
	return nil
}
