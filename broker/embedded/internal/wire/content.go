package wire

import (
	"encoding/binary"
	"slices"
)

// ContentHeader is the payload of a header frame.
type ContentHeader struct {
	Class    uint16
	BodySize uint64 // total size of the body in bytes, across all body frames
	// Raw holds the property flags and property list exactly as received, so that they can be
	// forwarded unchanged. It has not been validated; ViewProperties does that.
	Raw []byte
}

// ParseContentHeader parses the payload of a header frame. The result's Raw points into payload. The
// error is a *SyntaxError.
func ParseContentHeader(payload []byte) (ContentHeader, error) {
	d := decoder{b: payload}
	h := ContentHeader{Class: d.short()}
	weight := d.short()
	h.BodySize = d.longlong()
	switch {
	case d.err != nil || len(d.b) < 2:
		return ContentHeader{}, syntaxErrorf("a content header of %d bytes", len(payload))
	case weight != 0:
		return ContentHeader{}, syntaxErrorf("a content header of weight %d", weight)
	}
	h.Raw = d.b
	return h, nil
}

// AppendContentHeader appends a header frame. A header cannot be split across frames, so a large raw
// can make the frame exceed frame-max, as it does in RabbitMQ.
func AppendContentHeader(dst []byte, channel, class uint16, raw []byte, bodySize uint64) []byte {
	start := len(dst)
	dst = beginFrame(dst, FrameHeader, channel)
	dst = binary.BigEndian.AppendUint32(dst, uint32(class)<<16) // the class id, followed by a weight of 0
	dst = binary.BigEndian.AppendUint64(dst, bodySize)
	return endFrame(append(dst, raw...), start)
}

// AppendBody appends body as a sequence of body frames of at most frameMax bytes each. An empty body
// needs no frames. A frameMax of FrameOverhead or less, including 0, means no limit.
func AppendBody(dst []byte, channel uint16, body []byte, frameMax uint32) []byte {
	most := len(body)
	if frameMax > FrameOverhead {
		most = int(frameMax - FrameOverhead)
	}
	for len(body) > 0 {
		n := min(most, len(body))
		dst = AppendFrame(dst, FrameBody, channel, body[:n])
		body = body[n:]
	}
	return dst
}

// AppendContent appends the header frame and the body frames of a message. It
// grows dst at most once.
func AppendContent(dst []byte, channel, class uint16, raw, body []byte, frameMax uint32) []byte {
	frames := 2
	if frameMax > FrameOverhead {
		frames += len(body) / int(frameMax-FrameOverhead)
	}
	dst = slices.Grow(dst, 12+len(raw)+len(body)+frames*FrameOverhead)
	dst = AppendContentHeader(dst, channel, class, raw, uint64(len(body)))
	return AppendBody(dst, channel, body, frameMax)
}

// AppendDeliver appends a basic.deliver frame. Follow it with AppendContent. Like AppendGetOk,
// AppendReturn, AppendAck and AppendNack, it produces the same bytes as AppendMethodFrame without
// using reflection. For basic.deliver that is over ten times faster and saves five allocations.
func AppendDeliver(dst []byte, channel uint16, tag string, deliveryTag uint64, redelivered bool, exchange, key string) []byte {
	start := len(dst)
	dst = appendShortstr(beginBasic(dst, channel, 60), tag)
	dst = appendTag(dst, deliveryTag, redelivered)
	return endFrame(appendShortstr(appendShortstr(dst, exchange), key), start)
}

// AppendGetOk appends a basic.get-ok frame. Follow it with AppendContent.
func AppendGetOk(dst []byte, channel uint16, deliveryTag uint64, redelivered bool, exchange, key string, messages uint32) []byte {
	start := len(dst)
	dst = appendTag(beginBasic(dst, channel, 71), deliveryTag, redelivered)
	dst = appendShortstr(appendShortstr(dst, exchange), key)
	return endFrame(binary.BigEndian.AppendUint32(dst, messages), start)
}

// AppendReturn appends a basic.return frame. Follow it with AppendContent.
func AppendReturn(dst []byte, channel, code uint16, text, exchange, key string) []byte {
	start := len(dst)
	dst = binary.BigEndian.AppendUint16(beginBasic(dst, channel, 50), code)
	return endFrame(appendShortstr(appendShortstr(appendShortstr(dst, text), exchange), key), start)
}

// AppendAck appends the method frame of basic.ack.
func AppendAck(dst []byte, channel uint16, deliveryTag uint64, multiple bool) []byte {
	start := len(dst)
	return endFrame(appendTag(beginBasic(dst, channel, 80), deliveryTag, multiple), start)
}

// AppendNack appends a basic.nack frame as a broker sends it, with the requeue flag off.
func AppendNack(dst []byte, channel uint16, deliveryTag uint64, multiple bool) []byte {
	start := len(dst)
	return endFrame(appendTag(beginBasic(dst, channel, 120), deliveryTag, multiple), start)
}

func beginBasic(dst []byte, channel, method uint16) []byte {
	dst = beginFrame(dst, FrameMethod, channel)
	return binary.BigEndian.AppendUint32(dst, uint32(ClassBasic)<<16|uint32(method))
}

// appendTag appends a delivery tag and the flag that follows it (redelivered or multiple).
func appendTag(dst []byte, deliveryTag uint64, set bool) []byte {
	return append(binary.BigEndian.AppendUint64(dst, deliveryTag), bit(set, 0))
}
