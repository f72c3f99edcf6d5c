package embedded

import (
	"fmt"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/internal/chans"
)

// Failed returns a channel that is closed when a write, fsync, rename or unlink has failed for another reason
// than a full disk. The broker then stores nothing and blocks publishers. Close it, and Open the directory again
// to recover.
func (b *Broker) Failed() <-chan struct{} { return b.failed }

// Err returns nil until the channel of Failed is closed, and then an error that names the file and the cause.
func (b *Broker) Err() error {
	if !chans.IsClosed(b.failed) {
		return nil
	}
	return b.failure
}

// fail is called at most once.
func (b *Broker) fail(err error) {
	b.failure = fmt.Errorf("embedded: the data directory %s has failed: %w", b.o.Dir, err)
	close(b.failed)
}

// Unreadable returns the queues with messages that cannot be read from disk. Applications use
// QueueStatus.Unreadable.
//
// It is for internal use, and may change in any release.
func (b *Broker) Unreadable() []engine.Unreadable { return b.engine.Unreadable() }

// warnUnwritten logs the messages that the closed engine could not write.
func (b *Broker) warnUnwritten() {
	total := 0
	var queues []string
	for _, q := range b.engine.Queues() {
		if q.Unwritten > 0 {
			total += q.Unwritten
			queues = append(queues, q.Name)
		}
	}
	if total > 0 {
		b.log.Warn("some queued messages could not be written to disk; the next start restores dead letters and due jobs "+
			"in their previous queues, and the others were never confirmed", "messages", total, "queues", queues)
	}
}
