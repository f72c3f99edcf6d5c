package wire

import (
	"encoding/binary"
	"reflect"
	"unicode/utf8"
)

// arguments decodes the arguments of a method into the fields of m, using reflection. Consecutive
// booleans are packed into one byte, lowest bit first.
func (d *decoder) arguments(m Method) {
	v := reflect.ValueOf(m).Elem()
	var bits uint8
	place := 0
	for _, f := range v.Fields() {
		if !f.CanSet() { // a reserved argument: decode it and discard the value
			f = reflect.New(f.Type()).Elem()
		}
		if f.Kind() != reflect.Bool {
			place = 0
		}
		switch p := f.Addr().Interface().(type) {
		case *bool:
			if place == 0 {
				bits = d.octet()
			}
			*p = bits&(1<<place) != 0
			place++
		case *uint8:
			*p = d.octet()
		case *uint16:
			*p = d.short()
		case *uint32:
			*p = d.long()
		case *uint64:
			*p = d.longlong()
		case *string:
			d.shortstr(p)
			if !hasContent(m) && d.err == nil && !utf8.ValidString(*p) {
				d.fail(errNotUTF8)
			}
		case *LongString:
			*p = LongString(d.longBytes())
		case *Table:
			d.table(p)
		}
	}
}

// hasContent reports whether a message follows the method. RabbitMQ requires the short strings of all
// other methods to be valid UTF-8.
func hasContent(m Method) bool {
	switch m.(type) {
	case *BasicPublish, *BasicReturn, *BasicDeliver, *BasicGetOk:
		return true
	}
	return false
}

var errNotUTF8 error = &FrameError{Text: "Malformed UTF-8 in shortstr"} // RabbitMQ's text

// appendArguments encodes the fields of m as the method's arguments. It is the inverse of
// decoder.arguments.
func appendArguments(b []byte, m Method) []byte {
	v := reflect.ValueOf(m).Elem()
	place := 0
	for _, f := range v.Fields() {
		if f.Kind() != reflect.Bool {
			place = 0
		}
		switch f.Kind() {
		case reflect.Bool:
			if place == 0 {
				b = append(b, 0)
			}
			b[len(b)-1] |= bit(f.Bool(), place)
			place++
		case reflect.Uint8:
			b = append(b, uint8(f.Uint()))
		case reflect.Uint16:
			b = binary.BigEndian.AppendUint16(b, uint16(f.Uint()))
		case reflect.Uint32:
			b = binary.BigEndian.AppendUint32(b, uint32(f.Uint()))
		case reflect.Uint64:
			b = binary.BigEndian.AppendUint64(b, f.Uint())
		case reflect.String:
			if f.Type() == reflect.TypeFor[LongString]() {
				b = appendLongstr(b, f.String())
			} else {
				b = appendShortstr(b, f.String())
			}
		default:
			b = appendTable(b, f.Interface().(Table))
		}
	}
	return b
}
