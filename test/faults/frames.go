package faults

import (
	"encoding/binary"
	"errors"
)

// errGarbled means that the bytes are not valid AMQP 0-9-1 frames. Some faults cause this on purpose,
// so the proxy stops decoding but keeps forwarding the bytes.
var errGarbled = errors.New("faults: not an AMQP frame")

const (
	frameMethod = 1
	frameEnd    = 0xCE
	frameHead   = 7       // size of the frame header: type, channel and payload size
	maxFrame    = 1 << 20 // far above the frame size that RabbitMQ negotiates
	// greeting is the length of the protocol header that a client begins with.
	greeting = 8
)

// frames splits a byte stream into AMQP frames and calls method for each method frame. It buffers
// only an incomplete method frame or frame header, and skips all other payloads.
type frames struct {
	skip   int // bytes still to ignore: the protocol header, or the rest of a non-method frame
	buf    []byte
	method func(channel uint16, m method)
}

// write decodes the next bytes of the stream. It must not be called again after an error.
func (f *frames) write(b []byte) error {
	for len(b) > 0 {
		if n := min(f.skip, len(b)); n > 0 {
			f.skip -= n
			b = b[n:]
			continue
		}
		if need := f.need() - len(f.buf); need > 0 {
			n := min(need, len(b))
			f.buf = append(f.buf, b[:n]...)
			b = b[n:]
		}
		if len(f.buf) < frameHead {
			continue
		}
		if kind := f.buf[0]; kind == 0 || kind > 8 || f.size() > maxFrame {
			return errGarbled
		}
		if len(f.buf) < f.need() {
			continue
		}
		if err := f.advance(); err != nil {
			return err
		}
	}
	return nil
}

// need returns how many bytes of the current frame must be buffered for the next decoding step.
func (f *frames) need() int {
	if len(f.buf) < frameHead {
		return frameHead
	}
	if f.buf[0] != frameMethod {
		return frameHead
	}
	return frameHead + f.size() + 1
}

func (f *frames) size() int { return int(binary.BigEndian.Uint32(f.buf[3:])) }

// advance processes the buffer, which holds a complete method frame or the header of another frame.
func (f *frames) advance() error {
	if f.buf[0] != frameMethod {
		f.skip = f.size() + 1
		f.buf = f.buf[:0]
		return nil
	}
	payload := f.buf[frameHead : len(f.buf)-1]
	if f.buf[len(f.buf)-1] != frameEnd || len(payload) < 4 {
		return errGarbled
	}
	channel := binary.BigEndian.Uint16(f.buf[1:])
	f.method(channel, method{binary.BigEndian.Uint16(payload), binary.BigEndian.Uint16(payload[2:]), payload[4:]})
	f.buf = f.buf[:0]
	return nil
}

// method is one decoded AMQP method. args is valid only until the next frame is read.
type method struct {
	class, id uint16
	args      []byte
}

// is reports whether m has the given class id and method id from the AMQP specification.
func (m method) is(class, id uint16) bool { return m.class == class && m.id == id }

// tag decodes the delivery tag of an ack, nack, reject or get-ok, and the flag after it: multiple for ack and
// nack, requeue for reject.
func (m method) tag() (tag uint64, flag bool, ok bool) {
	if len(m.args) < 9 {
		return 0, false, false
	}
	return binary.BigEndian.Uint64(m.args), m.args[8]&1 == 1, true
}

// deliveryTag decodes the delivery tag of a basic.deliver, which follows the consumer tag.
func (m method) deliveryTag() (uint64, bool) {
	if len(m.args) == 0 || len(m.args) < 1+int(m.args[0])+8 {
		return 0, false
	}
	return binary.BigEndian.Uint64(m.args[1+int(m.args[0]):]), true
}

// reply decodes the reply code of a close method.
func (m method) reply() uint16 {
	if len(m.args) < 2 {
		return 0
	}
	return binary.BigEndian.Uint16(m.args)
}
