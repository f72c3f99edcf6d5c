package jobstore

import (
	"context"
	"time"
)

// Messages have times by their sender's clock, and records by the database's. This file measures how far the
// database's clock is ahead of this machine's, which the senders usually share, and converts a message's times.
// All times and offsets are in milliseconds.

// toleratedOffset is the difference between the clocks that clockMargin allows for.
const toleratedOffset = int64(clockMargin / 2 / time.Millisecond)

// nextOffset returns the offset after the database has reported the time now, between the local times asked
// and answered. It changes the previous offset only as far as the answer proves necessary, so a slow answer
// neither creates an offset nor removes one.
func nextOffset(previous, asked, now, answered int64) int64 {
	offset := min(max(previous, now-answered), now-asked)
	if max(offset, -offset) <= toleratedOffset {
		return 0
	}
	return offset
}

// noteClock updates the offset with a time that the database has just reported.
func (s *Store) noteClock(asked time.Time, now int64) {
	offset := nextOffset(s.clockOffset.Load(), asked.UnixMilli(), now, time.Now().UnixMilli())
	previous := s.clockOffset.Swap(offset)
	switch {
	case previous == 0 && offset != 0:
		s.options.Logger.Warn("the clocks of the job store and of this machine differ: synchronize them and those of the senders",
			"store", s.options.Name, "store_ahead", (time.Duration(offset) * time.Millisecond).String())
	case previous != 0 && offset == 0:
		s.options.Logger.Info("the clocks of the job store and of this machine agree again", "store", s.options.Name)
	}
}

// MeasureClock returns how far the database's clock is ahead of this machine's, or 0 if they differ by at
// most a second. It blocks until the database has answered or ctx ends.
func (s *Store) MeasureClock(ctx context.Context) (time.Duration, error) {
	asked := time.Now()
	now, err := s.now(ctx)
	if err != nil {
		return 0, err
	}
	s.noteClock(asked, now)
	return time.Duration(s.clockOffset.Load()) * time.Millisecond, nil
}

// setClockOffset prepares j for comparisons with the database's times.
func (j *Job) setClockOffset(offset int64) {
	// A job that seems too old is dropped, and the wrong clock may be this machine's.
	j.sendOffset = max(offset, 0)
}

// sentAt returns the message's timestamp by the database's clock, or a later time.
func (j *Job) sentAt() int64 { return j.origin.Timestamp + j.sendOffset }

// replayedSince reports whether j was replayed at or after a time by the database's clock.
func (j *Job) replayedSince(at int64) bool {
	return j.Replayed.UnixMilli()+j.origin.ReplayOffset >= at
}
