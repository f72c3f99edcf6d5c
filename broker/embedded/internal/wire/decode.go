package wire

import "encoding/binary"

// decoder reads AMQP values from the front of b. It records the first error in err, and returns zero
// values from then on.
type decoder struct {
	b   []byte
	err error
}

// errShort means that the input is truncated. It is preallocated, so that a failure does not
// allocate.
var errShort error = &SyntaxError{Text: "ends too early"}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
	d.b = nil
}

// take returns the next n bytes, without copying them.
func (d *decoder) take(n int) []byte {
	if n < 0 || n > len(d.b) {
		d.fail(errShort)
		return nil
	}
	b := d.b[:n:n]
	d.b = d.b[n:]
	return b
}

func (d *decoder) octet() uint8 {
	if len(d.b) < 1 {
		d.fail(errShort)
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

func (d *decoder) short() uint16 {
	if len(d.b) < 2 {
		d.fail(errShort)
		return 0
	}
	v := binary.BigEndian.Uint16(d.b)
	d.b = d.b[2:]
	return v
}

func (d *decoder) long() uint32 {
	if len(d.b) < 4 {
		d.fail(errShort)
		return 0
	}
	v := binary.BigEndian.Uint32(d.b)
	d.b = d.b[4:]
	return v
}

func (d *decoder) longlong() uint64 {
	if len(d.b) < 8 {
		d.fail(errShort)
		return 0
	}
	v := binary.BigEndian.Uint64(d.b)
	d.b = d.b[8:]
	return v
}

// shortBytes returns the bytes of a short string (8-bit length), without copying them.
func (d *decoder) shortBytes() []byte { return d.take(int(d.octet())) }

// longBytes returns the bytes of a long string (32-bit length), without copying them. On a 32-bit
// system, a huge length becomes negative, and take rejects it.
func (d *decoder) longBytes() []byte { return d.take(int(d.long())) }

// shortstr decodes a short string into *s. It avoids the allocation if *s already has that value,
// which is common for a publisher's exchange and routing key.
func (d *decoder) shortstr(s *string) {
	if b := d.shortBytes(); string(b) != *s {
		*s = string(b)
	}
}

func (d *decoder) table(t *Table) {
	fields := d.longBytes()
	*t = nil
	if len(fields) == 0 {
		return
	}
	parsed, err := ParseTable(fields)
	if err != nil {
		d.fail(err)
		return
	}
	*t = parsed
}
