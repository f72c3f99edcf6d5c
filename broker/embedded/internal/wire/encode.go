package wire

import (
	"encoding/binary"
	"fmt"
	"math"
	"unicode/utf8"
)

// maxShort is the maximum length of a short string, in bytes.
const maxShort = math.MaxUint8

func bit(set bool, place int) byte {
	if set {
		return 1 << place
	}
	return 0
}

// appendShortstr appends a short string, truncating it to maxShort bytes. Only reply texts, and
// routing keys taken from queue arguments, can be longer than that.
func appendShortstr(b []byte, s string) []byte {
	if len(s) > maxShort {
		s = cut(s, maxShort)
	}
	b = append(b, byte(len(s)))
	return append(b, s...)
}

// cut truncates s to at most n bytes without splitting a UTF-8 character, because some clients reject
// invalid UTF-8.
func cut(s string, n int) string {
	end := n
	for end > n-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}

func appendLongstr(b []byte, s string) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
	return append(b, s...)
}

// appendTable appends a table argument of a method, with its length. It panics if the table cannot be
// encoded. That would be a bug, because such tables are either built by this program or were parsed
// before.
func appendTable(b []byte, t Table) []byte {
	b, err := appendSized(b, func(b []byte) ([]byte, error) { return AppendTable(b, t) })
	if err != nil {
		panic(fmt.Sprintf("a table that cannot be sent: %v", err))
	}
	return b
}

// appendSized calls fill to append data, and prefixes that data with its 4-byte length.
func appendSized(b []byte, fill func([]byte) ([]byte, error)) ([]byte, error) {
	start := len(b)
	b, err := fill(append(b, 0, 0, 0, 0))
	if err != nil {
		return nil, err
	}
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b, nil
}
