package embedded

import (
	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// InUse reports whether a process has a data directory open.
func InUse(dir string) bool { return store.InUse(dir) }

// EachMessage calls see for each message that is queued in a data directory. It reads all files as [Fsck]
// does, but does not lock them. While a broker uses the directory, the result is approximate.
func EachMessage(dir string, see func(queue, routingKey string)) error {
	journal, messages, err := store.Contents(dir)
	if err != nil {
		return err
	}
	names := engine.QueueNames(journal)
	for ref, key := range messages {
		if queue, exists := names[ref.Queue]; exists {
			see(queue, key.Value())
		}
	}
	return nil
}
