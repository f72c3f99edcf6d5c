package mwp

import (
	"bufio"
	"errors"
	"fmt"
	"io"
)

// Reader reads frames.
type Reader struct {
	r      *bufio.Reader
	limits Limits
	long   []byte // collects a header that is longer than the buffer of r
	header header
	err    error
}

// NewReader returns a Reader that reads from r through a 4 KiB buffer.
func NewReader(r io.Reader, l Limits) *Reader {
	return &Reader{r: bufio.NewReaderSize(r, 4<<10), limits: l.withDefaults()}
}

// Next blocks until a whole frame has arrived and returns it. The error is io.EOF if the peer closed
// the pipe between two frames, a *ProtocolError if the peer violated the protocol, and otherwise
// wraps the read error. After an error, every later call returns the same error.
func (r *Reader) Next() (Frame, error) {
	if r.err != nil {
		return Frame{}, r.err
	}
	f, err := r.next()
	if err != nil {
		r.err = err
		r.long = nil
		return Frame{}, err
	}
	return f, nil
}

func (r *Reader) next() (Frame, error) {
	line, err := r.line()
	if err != nil {
		return Frame{}, err
	}
	if err := r.header.scan(line); err != nil {
		return Frame{}, violation(err.Error(), line, nil)
	}
	f, n, err := decode(&r.header)
	switch {
	case err != nil:
		return Frame{}, violation(err.Error(), line, nil)
	case n > uint64(r.limits.MaxBody):
		return Frame{}, violation(fmt.Sprintf("the body has %d bytes, but the maximum is %d", n, r.limits.MaxBody), line, nil)
	case n == 0:
		return f, nil
	}
	head := firstBytes(line) // reading the body overwrites the line
	if f.Body, err = r.body(int(n), f.Type.hasBody()); errors.Is(err, io.EOF) {
		return Frame{}, violation("the pipe was closed in the middle of a body", head, io.ErrUnexpectedEOF)
	} else if err != nil {
		return Frame{}, fmt.Errorf("worker protocol: read frame body: %w", err)
	}
	return f, nil
}

// line returns the next line with its LF. It is valid until the next read.
func (r *Reader) line() ([]byte, error) {
	r.long = r.long[:0]
	for {
		part, err := r.r.ReadSlice('\n')
		if limit := r.limits.maxHeaderOf(r.long); len(r.long)+len(part) > limit {
			return nil, violation(fmt.Sprintf("the header is longer than %d bytes", limit), append(r.long, part...), nil)
		}
		switch {
		case err == nil && len(r.long) == 0:
			return part, nil
		case err == nil:
			return append(r.long, part...), nil
		case errors.Is(err, bufio.ErrBufferFull):
			r.long = append(r.long, part...)
		case errors.Is(err, io.EOF) && len(r.long)+len(part) == 0:
			return nil, io.EOF
		case errors.Is(err, io.EOF):
			return nil, violation("the pipe was closed in the middle of a header", append(r.long, part...), io.ErrUnexpectedEOF)
		default:
			return nil, fmt.Errorf("worker protocol: read frame header: %w", err)
		}
	}
}

// body reads a body of n bytes, or discards it if keep is false. The buffer grows as the data
// arrives, so a peer that announces 16 MiB and sends nothing costs only 64 KiB.
func (r *Reader) body(n int, keep bool) ([]byte, error) {
	if !keep {
		_, err := r.r.Discard(n)
		return nil, err
	}
	const first = 64 << 10
	body := make([]byte, 0, min(n, first))
	for len(body) < n {
		if len(body) == cap(body) {
			body = append(make([]byte, 0, min(n, 2*cap(body))), body...)
		}
		got, err := r.r.Read(body[len(body):cap(body)])
		body = body[:len(body)+got]
		if err != nil && len(body) < n {
			return nil, err
		}
	}
	return body, nil
}

func violation(what string, head []byte, err error) *ProtocolError {
	return &ProtocolError{What: what, Head: firstBytes(head), Err: err}
}

// firstBytes copies the first bytes of a frame, for an error message.
func firstBytes(head []byte) []byte {
	return append([]byte{}, head[:min(len(head), 256)]...)
}
