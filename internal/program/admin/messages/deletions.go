package messages

import (
	"cmp"
	"slices"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// deletions deletes messages in batches, each after the store has ended its records. If the store stalls or the
// command is killed, the messages are still there, so that repeating the command finishes the work.
type deletions struct {
	client  *Client
	records *records
	size    int // of a batch
	report  func([]jobrecord.Message) job.Report

	messages []jobrecord.Message
	removes  []func() error
}

// add adds a message that a scan holds. That scan must end with finish.
func (b *deletions) add(m jobrecord.Message, remove func() error) error {
	b.note(m)
	b.removes = append(b.removes, remove)
	if len(b.removes) < b.size {
		return nil
	}
	return b.flush()
}

// note adds a message that is already deleted. A job that no scan holds may start, so its record must not end first.
func (b *deletions) note(m jobrecord.Message) {
	if m.ID != "" {
		b.messages = append(b.messages, m)
	}
}

// finish is a finishFunc.
func (b *deletions) finish(_ *amqp.Taking, err error) error { return cmp.Or(err, b.flush()) }

// flush also works after an interrupt.
func (b *deletions) flush() error {
	defer func() {
		b.messages = nil
		b.removes = nil
	}()
	for some := range slices.Chunk(b.messages, b.size) {
		b.records.ask(b.client.ctx, jobstore.TaskCancel, b.report(some))
	}
	hasRecords := slices.ContainsFunc(b.messages, func(m jobrecord.Message) bool { return b.client.mayKeepRecords(m.Queue) })
	if hasRecords && isStalled(b.records.err) {
		return storeError{b.records.err}.explained("some jobs are left, and their records may still become cancelled")
	}
	for _, remove := range b.removes {
		if err := remove(); err != nil {
			return err
		}
	}
	return nil
}
