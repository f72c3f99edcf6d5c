package lifecycle

import (
	"context"
	"fmt"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
)

const (
	// commandStart is how long a command needs to connect and to note what it will delete.
	commandStart = 200 * time.Millisecond
	// drainingStart replaces it for a purge of a queue from which the pools are taking messages. The purge then
	// waits for their prefetched jobs to return.
	drainingStart = 550 * time.Millisecond
	sendEvery     = 60 * time.Millisecond
)

// removeWhileSending deletes the waiting jobs with a bulk command, and sends up to e.jobs new ones while that runs.
func (s *backlogSession) removeWhileSending(ctx context.Context, m *magne.Runtime, e *backlogEvent) {
	wait := commandStart
	if e.op == purge && s.ready(ctx) > 0 && !s.paused {
		wait = drainingStart
	}
	ended := make(chan error, 1)
	go func() {
		ended <- messages.Open(ctx, messages.Options{Dialer: s.dialer}, func(c *messages.Client) error { return s.remove(ctx, c, e.op) })
	}()
	for i := range e.jobs {
		select {
		case err := <-ended:
			check(err)
			return
		case <-time.After(wait):
		}
		task := []string{e.task, ordinary}[i%2]
		s.send(ctx, m, backlogStep{millis: 100}, &backlogJob{id: fmt.Sprint("job", len(s.h.jobs)), task: task, key: fmt.Sprint(task, 0)})
		wait = sendEvery
	}
	check(<-ended)
}

func (s *backlogSession) remove(ctx context.Context, c *messages.Client, op string) error {
	if op == purge {
		n, err := purgeWork(ctx, c)
		s.h.purged += n
		return err
	}
	out, err := c.Cancel(ctx, new(messages.DelayedFilter), false)
	s.h.purged += *out.Cancelled
	return err
}

// ready returns the length of the queue.
func (s *backlogSession) ready(ctx context.Context) int {
	admin := must(s.observer.Admin(ctx))
	defer admin.Close(ctx)
	return must(admin.Queue(ctx, "work")).Ready
}
