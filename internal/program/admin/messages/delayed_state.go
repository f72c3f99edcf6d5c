package messages

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/store"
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
		listed[i] = s.messages[i].describe(d)
		if due := s.messages[i].Due; due != nil {
			listed[i].Due = *due
		}
	}
	states := s.records.ask(ctx, store.TaskStatus, job.Report{Listed: listed}).States
	for i, d := range s.deliveries {
		if i < len(states) && states[i] != "" {
			s.messages[i].State = states[i]
		}
		if m := &s.messages[i]; m.State == jobrecord.StateDuplicate && m.mayHaveRun(time.Now()) {
			m.State = "" // its own run would make it look like a duplicate
		}
		s.see(d, &s.messages[i])
	}
	s.deliveries = nil
	s.messages = nil
	s.bytes = 0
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
