package messages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/task"
)

// This file sets, releases and lists the holds of keys.

// holdTimeout is longer than an instance waits for a throttle that it does not know.
const holdTimeout = 10 * time.Second

// clockSkew is how far this machine's clock may be behind before an instance drops a request as expired.
const clockSkew = time.Minute

// ChangeHold holds or releases a key, and blocks until an instance has stored that.
func (c *Client) ChangeHold(ctx context.Context, r job.HoldRequest) error {
	return c.askAboutHolds(ctx, job.TaskHold, r, new(struct{}))
}

// Holds returns the holds of a limit, or all for the zero value.
func (c *Client) Holds(ctx context.Context, of job.HoldTarget) (list job.HoldList, err error) {
	err = c.askAboutHolds(ctx, job.TaskHolds, of, &list)
	return list, err
}

func (c *Client) askAboutHolds(ctx context.Context, name string, kwargs, result any) error {
	r := c.openRecords(ctx)
	defer func() { _ = r.close(ctx) }() // it would only repeat the error of the request
	switch {
	case r.denied:
		return exit.Failed(exit.CodeError, fmt.Errorf("the broker's user may not use the queue %s", jobstore.Queue), "use another user with --url or MAGNE_BROKER_URL")
	case errors.Is(r.err, errNoInstance):
		return exit.Failed(exit.CodeUnreachable, r.err, "start an instance, and run the command again")
	case r.err == nil && !r.usable():
		return exit.Failed(exit.CodeError, errors.New("holds need a job store, and no instance with one has run on this broker"),
			"set store: true in the task's pool; see docs/store.md")
	}
	err := r.err
	if err == nil {
		m := &task.Message{Name: name, Expires: time.Now().Add(holdTimeout + clockSkew)}
		m.Kwargs, _ = json.Marshal(kwargs) // it has only strings and a finite number
		err = r.request(ctx, holdTimeout, m, result)
	}
	if failure, replied := errors.AsType[*publisher.TaskError](err); replied && failure.Kind == jobstore.KindInvalid {
		return exit.Failed(exit.CodeError, errors.New(failure.Message), "nothing was changed")
	}
	if err != nil {
		return exit.Failed(exit.CodeTemporary, err, "check `magne-actors status`; it is safe to run the command again")
	}
	return nil
}
