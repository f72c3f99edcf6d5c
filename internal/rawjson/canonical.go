package rawjson

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// AppendCanonical appends what encoding/json would write after decoding the value with UseNumber: no
// spaces, sorted keys and uniform escapes. The value must have passed Check, and must not begin or end
// with whitespace.
func AppendCanonical(dst, value []byte) []byte {
	switch value[0] {
	case '{':
		return appendObject(dst, value)
	case '[':
		dst = append(dst, '[')
		for i, element := range AppendElements(make([]json.RawMessage, 0, 8), value) {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = AppendCanonical(dst, element)
		}
		return append(dst, ']')
	case '"':
		// encoding/json escapes U+2028 and U+2029, which begin with the byte 0xE2.
		if bytes.ContainsAny(value, `\<>&`) || bytes.IndexByte(value, 0xE2) >= 0 {
			value, _ = json.Marshal(Text(value)) // a string cannot fail
		}
	}
	return append(dst, value...)
}

func appendObject(dst, object []byte) []byte {
	type field struct {
		name       string
		key, value []byte
	}
	fields := make([]field, 0, 4)
	c := NewCursor(object)
	for key, value, ok := c.Next(); ok; key, value, ok = c.Next() {
		fields = append(fields, field{Text(key), key, value})
	}
	slices.Reverse(fields) // of equal keys, the last one counts
	slices.SortStableFunc(fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
	dst = append(dst, '{')
	for i, f := range slices.CompactFunc(fields, func(a, b field) bool { return a.name == b.name }) {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendCanonical(append(AppendCanonical(dst, f.key), ':'), f.value)
	}
	return append(dst, '}')
}
