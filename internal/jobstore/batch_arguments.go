package jobstore

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file encodes a batch of changes as the arguments of one statement. They are strings, which every
// driver accepts. SQLite gets one JSON array of rows. PostgreSQL gets an array for each column, which
// it reads in less time than JSON.

// with returns the statement for a batch.
func (b *batchStatement) with(d *dialect, batch []*change) statement {
	if !d.postgres {
		return statement{sql: b.sqlite, args: []any{jsonRows(batch, b.values)}}
	}
	st := statement{sql: b.postgres}
	var text []byte
	for _, value := range b.values {
		text = appendArray(text[:0], batch, value)
		st.args = append(st.args, string(text))
	}
	return st
}

// jsonRows returns a JSON array with an array of values for each change.
func jsonRows(batch []*change, values []func(*change) any) string {
	size := 0 // with arguments of 2 KB, a buffer that need not grow halves the allocated bytes
	for _, c := range batch {
		_, bytes := c.identity()
		size += bytes + 256
	}
	text := make([]byte, 0, size)
	text = append(text, '[')
	for i, c := range batch {
		if i > 0 {
			text = append(text, ',')
		}
		separator := byte('[')
		for _, value := range values {
			text = appendValue(append(text, separator), value(c), true)
			separator = ','
		}
		text = append(text, ']')
	}
	return string(append(text, ']'))
}

// appendArray appends an array literal of PostgreSQL with one value of each change.
func appendArray(text []byte, batch []*change, value func(*change) any) []byte {
	text = append(text, '{')
	for i, c := range batch {
		if i > 0 {
			text = append(text, ',')
		}
		text = appendValue(text, value(c), false)
	}
	return append(text, '}')
}

// appendValue appends an element of an array. The two syntaxes differ only in control characters.
func appendValue(text []byte, value any, isJSON bool) []byte {
	switch v := value.(type) {
	case nil:
		return append(text, "null"...)
	case int:
		return strconv.AppendInt(text, int64(v), 10)
	case int64:
		return strconv.AppendInt(text, v, 10)
	case string:
		return appendString(text, v, isJSON)
	}
	return appendString(text, encode(value), isJSON)
}

func appendString(text []byte, s string, isJSON bool) []byte {
	if !utf8.ValidString(s) { // much faster than ToValidUTF8
		s = strings.ToValidUTF8(s, "\uFFFD")
	}
	text = append(text, '"')
	from := 0
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"', c == '\\':
			text = append(append(text, s[from:i]...), '\\')
			from = i
		case c < ' ' && isJSON:
			text = fmt.Appendf(append(text, s[from:i]...), `\u%04x`, c)
			from = i + 1
		}
	}
	return append(append(text, s[from:]...), '"')
}
