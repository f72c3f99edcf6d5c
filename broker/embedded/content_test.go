package embedded

import (
	"bytes"
	"testing"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// TestBodyMemory checks that a body sent in many frames allocates at most three times its size, and
// that the size in the header alone causes no large allocation.
func TestBodyMemory(t *testing.T) {
	const size, frame = 15_000_000, 128<<10 - 8
	ch := &channel{conn: &conn{b: &Broker{o: Options{Limits: Limits{MessageBytes: size}}}}}
	c := content{state: contentBody, remaining: size}
	all, last := 0, 0
	for c.remaining > 0 {
		f := wire.Frame{Type: wire.FrameBody, Payload: bytes.Repeat([]byte("x"), int(min(frame, c.remaining)))}
		if _, err := c.add(ch, f); err != nil {
			t.Fatal(err)
		}
		if cap(c.body) != last {
			last = cap(c.body)
			all += last
		}
		if last > 2*len(c.body) {
			t.Fatalf("%d bytes for a body of which %d have come", last, len(c.body))
		}
	}
	if len(c.body) != size || all > 3*size {
		t.Errorf("%d bytes were allocated for a body of %d", all, len(c.body))
	}
}
