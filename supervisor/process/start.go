package process

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

const maxStartPause = 2 * time.Second

// start starts a process. If that fails because descriptors, processes or memory have run out, the
// worker program is not at fault, so start retries until ctx ends. It calls waits once, at the first
// such failure.
func start(ctx context.Context, host *Host, spec osproc.Spec, waits func(error)) (*osproc.Proc, error) {
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, maxStartPause) {
		p, err := host.Start(ctx, spec)
		if err == nil || !isShortage(err) {
			return p, err
		}
		if waits != nil {
			waits(err)
			waits = nil
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return nil, err
		}
	}
}

// isShortage reports whether err means that this program or the machine has run out of a resource.
func isShortage(err error) bool {
	for _, e := range []error{syscall.EMFILE, syscall.ENFILE, syscall.EAGAIN, syscall.ENOMEM} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}
