package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// amqpValue returns the string or binary value in an amqp-value section; see sections 1.6 and 3.2.8 of AMQP 1.0.
func amqpValue(section []byte) ([]byte, error) {
	const valueDescriptor, footerDescriptor = "\x00\x53\x77", "\x00\x53\x78"
	errValue := errors.New("type amqp-1.0: want one string or binary value")
	b, isValue := bytes.CutPrefix(section, []byte(valueDescriptor))
	var size uint64
	switch {
	case isValue && len(b) >= 2 && (b[0] == 0xa0 || b[0] == 0xa1): // vbin8, str8
		size = uint64(b[1])
		b = b[2:]
	case isValue && len(b) >= 5 && (b[0] == 0xb0 || b[0] == 0xb1): // vbin32, str32
		size = uint64(binary.BigEndian.Uint32(b[1:]))
		b = b[5:]
	default:
		return nil, errValue
	}
	if size > uint64(len(b)) {
		return nil, errValue
	}
	if rest := b[size:]; len(rest) > 0 && !bytes.HasPrefix(rest, []byte(footerDescriptor)) {
		return nil, errValue
	}
	return b[:size], nil
}
