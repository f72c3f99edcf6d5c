package engine

import (
	"context"
	"runtime/debug"
)

// This file keeps one copy of a large body in memory, which the log and the deliveries share.

// LargeBody is the size in bytes above which a body is not copied. Such a body never changes, so the receiver of a
// [Delivery] may keep it. The SDKs send none of that size.
const LargeBody = 16 << 20

// logRoom is the space before and after a large body for the other records that the store writes with it.
const logRoom = 1 << 20

// NewLargeBody returns an empty body with a capacity of size bytes, and the [Publish.Buffer] that contains it. It
// blocks until earlier large bodies are on disk and their memory is free. The garbage collector would
// otherwise wait until the heap has doubled.
func (e *Engine) NewLargeBody(size int) (buffer, body []byte) {
	if e.store != nil && e.store.Stats().PendingBytes > LargeBody {
		_ = e.store.Sync(context.Background()) // an error reaches publishers through their confirms
	}
	debug.FreeOSMemory()
	buffer = make([]byte, logRoom, logRoom+size+logRoom)
	return buffer, buffer[logRoom : logRoom : logRoom+size]
}
