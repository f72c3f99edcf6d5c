package process

import (
	"context"
	"io"
	"time"

	"github.com/magne-actors/magne-actors/task"
)

// RunWhenReady is like Run, but the timeouts begin only when the program has written a byte to fd 4.
func (s *Oneshot) RunWhenReady(ctx context.Context, m *task.Message) error {
	j := s.newJob(m, time.Time{})
	p, err := start(ctx, s.o.Host, j.spec, func(error) {})
	if err != nil {
		return err
	}
	defer p.Stdin.Close()
	defer p.In.Close()
	defer p.Out.Close()
	j.lines.started(p.PID())
	if _, err := io.ReadFull(p.Out, make([]byte, 1)); err != nil {
		return err
	}
	why := s.await(ctx, p)
	return outcomeOf(p.Exit(), why)
}
