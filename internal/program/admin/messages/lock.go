package messages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// Each scan locks its queue. This file has the locks that last longer than one scan.

const (
	// allDelayed stands for the delayed jobs in all queues, the instances and the job store. No queue has this name.
	allDelayed = delayqueue.QueuePrefix + "all"
	// delayedLockTimeout is long enough for several commands that a script has started together.
	delayedLockTimeout = time.Minute

	afterOtherCommand = "try again when the other command has ended"
)

// lockDelayed waits for other commands on delayed jobs. The locks of the single queues are not enough, because a
// command can move jobs to a queue that another one has passed.
func (c *Client) lockDelayed(ctx context.Context) (unlock func(), err error) {
	end := time.Now().Add(delayedLockTimeout)
	unlock, err = c.admin.Lock(ctx, allDelayed)
	if errors.Is(err, amqp.ErrLocked) {
		c.warn("waiting for another command that is using the delayed jobs")
	}
	for errors.Is(err, amqp.ErrLocked) {
		if !time.Now().Before(end) {
			return nil, exit.Failed(exit.CodeError, errors.New("the delayed jobs are in use by another command"), afterOtherCommand)
		}
		unlock, err = c.admin.Lock(ctx, allDelayed)
	}
	return unlock, err
}

// lockQueues locks queues until the removal ends. It sorts them, so that two commands cannot each wait for the other.
func (r *removal) lockQueues(ctx context.Context, queues []string) error {
	for _, name := range slices.Sorted(slices.Values(queues)) {
		unlock, err := r.admin.Lock(ctx, name)
		if errors.Is(err, amqp.ErrLocked) {
			return exit.Failed(exit.CodeError, fmt.Errorf("nothing was deleted: the queue %s is in use by another command", display.Printable(name)), afterOtherCommand)
		}
		if err != nil {
			return err
		}
		r.unlocks = append(r.unlocks, unlock)
	}
	return nil
}

func isDeadQueue(name string) bool { return strings.HasPrefix(name, amqp.DeadQueue("")) }
