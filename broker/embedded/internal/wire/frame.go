package wire

import "encoding/binary"

// ProtocolHeader is the first eight bytes that an AMQP 0-9-1 client sends.
const ProtocolHeader = "AMQP\x00\x00\x09\x01"

// Types of frames.
const (
	FrameMethod    uint8 = 1
	FrameHeader    uint8 = 2
	FrameBody      uint8 = 3
	FrameHeartbeat uint8 = 8
)

const (
	// MinFrameSize is the smallest frame-max that can be negotiated, and the limit until negotiation
	// is complete. Frame sizes are in bytes and include FrameOverhead.
	MinFrameSize = 4096
	// FrameOverhead is the size of a frame without its payload: the header and the end byte.
	FrameOverhead = frameHeader + 1

	frameHeader = 7 // size of a frame's header: type, channel, payload size
	frameEnd    = 0xce
)

// Frame is an AMQP frame. Payload points into the Reader's buffer and is valid until the next
// ReadFrame.
type Frame struct {
	Type    uint8
	Channel uint16
	Payload []byte
}

// beginFrame appends a frame header with a placeholder for the size. After the payload has been
// appended, endFrame fills in the size and appends the end byte.
func beginFrame(dst []byte, typ uint8, channel uint16) []byte {
	return append(dst, typ, byte(channel>>8), byte(channel), 0, 0, 0, 0)
}

func endFrame(dst []byte, start int) []byte {
	binary.BigEndian.PutUint32(dst[start+3:], uint32(len(dst)-start-frameHeader))
	return append(dst, frameEnd)
}

// AppendFrame appends a whole frame.
func AppendFrame(dst []byte, typ uint8, channel uint16, payload []byte) []byte {
	start := len(dst)
	return endFrame(append(beginFrame(dst, typ, channel), payload...), start)
}

// AppendHeartbeat appends a heartbeat frame.
func AppendHeartbeat(dst []byte) []byte {
	return AppendFrame(dst, FrameHeartbeat, 0, nil)
}

// AppendMethodFrame appends a method frame. Like AppendMethod, it panics if a table in m cannot be
// encoded.
func AppendMethodFrame(dst []byte, channel uint16, m Method) []byte {
	start := len(dst)
	return endFrame(AppendMethod(beginFrame(dst, FrameMethod, channel), m), start)
}
