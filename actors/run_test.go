package actors

import (
	"reflect"
	"testing"
)

// Each job allocates a run, and the allocator's next size class has 576 bytes.
func TestARunFitsInto512Bytes(t *testing.T) {
	if size := reflect.TypeFor[run]().Size(); size > 512 {
		t.Errorf("a run has %d bytes: put its bool fields together, or move rarely used fields behind a pointer", size)
	}
}
