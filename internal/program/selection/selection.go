package selection

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
)

// keySize lets 100,000 keys fit into the 1 MB that nginx allows for a form by default. The chance that another
// item has one of those keys is below one in a billion.
const keySize = 6

// Key is a hash of the facts that identify an item. An item that has changed in one of them has another key.
type Key [keySize]byte

// KeyOf returns the key for these facts, which must print in the same way in every process.
func KeyOf(body []byte, facts ...any) Key {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%#v", facts) // writing to a hash cannot fail
	_, _ = h.Write(body)
	return Key(h.Sum(nil))
}

// Encode returns the keys as the value of a form field.
func Encode(keys ...Key) string {
	all := make([]byte, 0, len(keys)*keySize)
	for _, k := range keys {
		all = append(all, k[:]...)
	}
	return base64.RawURLEncoding.EncodeToString(all)
}

// Parse reverses Encode. It refuses an empty selection.
func Parse(text string) (*Set, error) {
	all, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(all) == 0 || len(all)%keySize != 0 {
		return nil, errors.New("the form does not say what to change: reload the page")
	}
	s := &Set{left: map[Key]int{}, size: len(all) / keySize}
	for ; len(all) > 0; all = all[keySize:] {
		s.left[Key(all)]++
	}
	return s, nil
}

// Set is the selection of one action. Equal items have equal keys, so it counts each key. It is not safe for
// concurrent use.
type Set struct {
	left        map[Key]int
	size, taken int
}

// Take reports whether an item is selected, and removes it from the set. A nil set has no items.
func (s *Set) Take(k Key) bool {
	if s == nil || s.Missing() == 0 || s.left[k] == 0 {
		return false
	}
	s.left[k]--
	s.taken++
	return true
}

// Limit reduces the selection to the first n items that Take finds.
func (s *Set) Limit(n int) { s.size = min(s.size, n) }

// Size returns how many items were selected.
func (s *Set) Size() int { return s.size }

// Missing returns how many of them Take has not found.
func (s *Set) Missing() int { return s.size - s.taken }
