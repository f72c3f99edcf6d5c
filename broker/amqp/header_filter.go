package amqp

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	filterBytes = 64 << 10
	// maxFrame is the largest frame that amqp091-go reads: it offers 128 KiB.
	maxFrame = 128 << 10
	// maxHeader is the largest content header that is looked at. RabbitMQ keeps to no limit
	// with those that it sends.
	maxHeader = 64 << 20

	frameHead   = 7 // type, channel, size
	frameRim    = frameHead + 1
	headerFrame = 2 // frame type: content header

	// Of a content header's payload: class, weight, body size; then the flags of
	// the properties that are present, in the order of their bits from the top.
	flagsAt             = 2 + 2 + 8
	flagContentType     = 1 << 15
	flagContentEncoding = 1 << 14
	flagHeaders         = 1 << 13
)

// headerFilter is the net.Conn between TLS and the receiver. It replaces the headers for
// which amqp091-go would end the connection.
//
// amqp091-go answers headers that it does not like (see checkTable) by closing
// the whole connection. RabbitMQ likes them, and delivers the message again to
// the next connection, which dies of it too, and so on: one message stops every
// consumer for ever. It does the same about a frame that is larger than was agreed on,
// and what RabbitMQ adds to a message that it delivers again can make its headers that
// large. So the filter reads ahead and puts the marker [broker.HeaderDropped] in the
// place of such headers. All else passes as it is.
//
// It costs a look at the header of each frame and at the headers of each message.
type headerFilter struct {
	net.Conn
	buf              []byte
	next, safe, fill int   // buf[next:safe] is ready; buf[safe:fill] was not looked at
	pass             int64 // so many bytes after safe need no look
	err              error // of Conn; it is returned after what was read

	frame atomic.Int64 // largest frame that the library takes
}

func newHeaderFilter(c net.Conn) *headerFilter {
	f := &headerFilter{Conn: c, buf: make([]byte, filterBytes)}
	f.frame.Store(maxFrame)
	return f
}

// Read waits for more than some bytes only where a content header is incomplete.
func (f *headerFilter) Read(p []byte) (int, error) {
	for f.next == f.safe {
		if f.err != nil {
			return 0, f.err
		}
		f.refill()
		f.inspect()
	}
	n := copy(p, f.buf[f.next:f.safe])
	f.next += n
	return n, nil
}

// refill reads once. Nothing is ready when it is called.
func (f *headerFilter) refill() {
	if f.safe > 0 {
		f.fill = copy(f.buf, f.buf[f.safe:f.fill])
		f.next, f.safe = 0, 0
	}
	if f.fill == len(f.buf) { // less than a frame: this hardly happens more than twice
		f.buf = append(f.buf, make([]byte, len(f.buf))...)
	}
	n, err := f.Conn.Read(f.buf[f.fill:])
	f.fill += n
	f.err = err
}

// inspect makes ready what is complete.
func (f *headerFilter) inspect() {
	for {
		n := min(f.pass, int64(f.fill-f.safe))
		f.safe += int(n)
		f.pass -= n
		rest := f.buf[f.safe:f.fill]
		if len(rest) < frameHead {
			break
		}
		size := int64(binary.BigEndian.Uint32(rest[3:]))
		whole := frameHead + size + 1 // the end of a frame is one byte
		if rest[0] == headerFrame && size <= maxHeader {
			if int64(len(rest)) < whole {
				break
			}
			whole += int64(f.correct(rest[frameHead : whole-1]))
		}
		f.pass = whole
	}
	if f.err != nil {
		f.safe = f.fill // it stays incomplete
	}
}

// correct replaces the headers in the payload of the frame at safe, if it has to,
// and returns by how much the frame has grown.
func (f *headerFilter) correct(payload []byte) int {
	from, to := headersOf(payload)
	if from == to {
		return 0
	}
	refused := checkTable(payload[from+4 : to])
	if most := f.frame.Load(); int64(len(payload)) > most-frameRim {
		refused = fmt.Sprintf("larger than a frame of %d bytes", most)
	}
	if refused == "" {
		return 0
	}
	table := droppedTable(refused)
	grown := len(table) - (to - from)
	start := f.safe + frameHead
	f.buf = slices.Replace(f.buf, start+from, start+to, table...)
	f.buf = f.buf[:cap(f.buf)]
	f.fill += grown
	binary.BigEndian.PutUint32(f.buf[f.safe+3:], uint32(len(payload)+grown))
	return grown
}

// headersOf returns where the headers are in the payload of a content header,
// their length included. It returns 0, 0 when there are none, or when the payload
// is so broken that nobody can say.
func headersOf(payload []byte) (from, to int) {
	if len(payload) < flagsAt+2 {
		return 0, 0
	}
	flags := binary.BigEndian.Uint16(payload[flagsAt:])
	if flags&flagHeaders == 0 {
		return 0, 0
	}
	at := flagsAt + 2
	for _, flag := range [...]uint16{flagContentType, flagContentEncoding} {
		if flags&flag != 0 && at < len(payload) {
			at += 1 + int(payload[at])
		}
	}
	if at+4 > len(payload) {
		return 0, 0
	}
	size := int64(binary.BigEndian.Uint32(payload[at:]))
	if size > int64(len(payload)-at-4) {
		return 0, 0
	}
	return at, at + 4 + int(size)
}

// droppedTable is the table that says that the headers were dropped, and why.
func droppedTable(why string) []byte {
	const key = broker.HeaderDropped
	value := "dropped: " + why
	size := 1 + len(key) + 1 + 4 + len(value)
	t := binary.BigEndian.AppendUint32(make([]byte, 0, 4+size), uint32(size))
	t = append(t, byte(len(key)))
	t = append(t, key...)
	t = append(t, 'S')
	t = binary.BigEndian.AppendUint32(t, uint32(len(value)))
	return append(t, value...)
}

// container is a table or an array that is being walked through.
type container struct {
	end, elements int
	table         bool
}

// checkTable returns why amqp091-go would refuse a table whose entries are b, or
// "". It is at least as strict. RabbitMQ writes a number of 64 bits as l or as L,
// as the publisher did; the library knows only l, so each L is made one.
func checkTable(b []byte) (refused string) {
	var open [maxDepth + 1]container
	open[0] = container{end: len(b), table: true}
	depth, at := 0, 0
	for at < open[0].end {
		c := &open[depth]
		if at == c.end {
			depth--
			continue
		}
		if c.elements++; c.elements > maxElements {
			return fits(c.elements, 0).Error()
		}
		if c.table {
			at += 1 + int(b[at])
		}
		if at >= c.end {
			return notWellFormed
		}
		if b[at] == 'L' {
			b[at] = 'l'
		}
		kind := b[at]
		size, ok := fieldSize(b[at:c.end])
		if !ok {
			return notWellFormed
		}
		if kind == 'F' || kind == 'A' {
			depth++
			if err := fits(0, depth); err != nil {
				return err.Error()
			}
			open[depth] = container{end: at + size, table: kind == 'F'}
			size = 1 + 4
		}
		at += size
	}
	return ""
}

const notWellFormed = "not well formed"

// fieldSize returns how many bytes the field at the start of b takes, its type
// included, and whether they are there.
func fieldSize(b []byte) (size int, ok bool) {
	switch b[0] {
	case 'V':
		size = 0
	case 't', 'b', 'B':
		size = 1
	case 's', 'u':
		size = 2
	case 'I', 'i', 'f':
		size = 4
	case 'D':
		size = 1 + 4
	case 'l', 'd', 'T':
		size = 8
	case 'S', 'x', 'A', 'F':
		if len(b) < 1+4 {
			return 0, false
		}
		n := binary.BigEndian.Uint32(b[1:])
		if int64(n) > int64(len(b)-1-4) {
			return 0, false
		}
		size = 4 + int(n)
	default:
		return 0, false
	}
	return 1 + size, 1+size <= len(b)
}
