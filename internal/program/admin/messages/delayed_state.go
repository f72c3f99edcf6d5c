package messages

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

const (
	// stateTimeout is short, because a listing is useful without the states, and holds messages while it waits for them.
	stateTimeout = 2 * time.Second
	batchBytes   = 8 << 20
)

// stateReader adds DelayedMessage.State to listed messages, in batches, and then passes them on.
type stateReader struct {
	client  *Client
	records *records
	see     func(*broker.Delivery, *DelayedMessage)

	deliveries []*broker.Delivery
	messages   []DelayedMessage
	bytes      int
}

func (c *Client) withStates(ctx context.Context, see func(*broker.Delivery, *DelayedMessage)) *stateReader {
	r := c.openRecords(ctx)
	r.timeout = stateTimeout
	return &stateReader{client: c, records: r, see: see}
}

func (s *stateReader) add(ctx context.Context, d *broker.Delivery, m *DelayedMessage) {
	s.deliveries = append(s.deliveries, d)
	s.messages = append(s.messages, *m)
	s.bytes += len(d.Body)
	if len(s.messages) == jobsPerBatch || s.bytes > batchBytes {
		s.flush(ctx)
	}
}

func (s *stateReader) flush(ctx context.Context) {
	listed := make([]jobrecord.Message, len(s.messages))
	for i, d := range s.deliveries {
		listed[i] = s.messages[i].listed(d)
	}
	states := s.records.ask(ctx, jobstore.TaskStatus, job.Report{Listed: listed}).States
	for i, d := range s.deliveries {
		if i < len(states) {
			s.messages[i].setState(states[i], time.Now())
		}
		s.see(d, &s.messages[i])
	}
	s.deliveries = nil
	s.messages = nil
	s.bytes = 0
}

// listed describes the message d, which m stands for, for a question about its state.
func (m *DelayedMessage) listed(d *broker.Delivery) jobrecord.Message {
	described := m.describe(d)
	if m.Due != nil {
		described.Due = *m.Due
	}
	return described
}

// setState sets State to the answer of the job store, if that has a reason.
func (m *DelayedMessage) setState(state string, now time.Time) {
	isOwnRun := state == jobrecord.StateDuplicate && m.mayHaveRun(now) // that would make it look like a duplicate
	if state != "" && !isOwnRun {
		m.State = state
	}
}

// isObsolete reports whether the message will not run, because its id means another message.
func (m *DelayedMessage) isObsolete() bool {
	return m.State == jobrecord.StateReplaced || m.State == jobrecord.StateReused || m.State == jobrecord.StateDuplicate
}

// mayHaveRun reports whether a job can have started since it was read. A listing holds neither stored jobs nor
// those that wait in an instance.
func (m *DelayedMessage) mayHaveRun(now time.Time) bool {
	return m.In == InStore || m.Due != nil && !m.Due.After(now)
}

func (s *stateReader) close(ctx context.Context) {
	if len(s.messages) > 0 {
		s.flush(ctx)
	}
	if err := s.records.close(ctx); err != nil {
		s.client.warn(fmt.Sprintf("cancelled and replaced jobs are not marked: %v", err))
	}
}
