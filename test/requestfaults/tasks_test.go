package requestfaults

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/task"
)

// This file has the tasks, and the rules about what may run again.

const (
	workQueue   = "work"
	pausedQueue = "paused" // scenarios pause its pool to keep jobs queued

	shortFiller = 20 * time.Millisecond  // causes early claims
	longFiller  = 600 * time.Millisecond // outlasts them
)

type arguments struct {
	Case   string `json:"case"`
	Name   string `json:"name"`   // tells apart the jobs that have the same id
	Round  int    `json:"round"`  // counted from 1
	Rounds int    `json:"rounds"` // after which the job ends
	Taken  string `json:"taken"`  // the signals of the earlier rounds
}

type definition = magne.Func[arguments, string]

var (
	twoAttempts = &task.RetryPolicy{MaxAttempts: 2, Initial: 125 * time.Millisecond, Max: 125 * time.Millisecond}

	plain     = definition{Name: "plain", Queue: workQueue}
	queued    = definition{Name: "queued", Queue: pausedQueue}
	limited   = definition{Name: "limited", Queue: workQueue, RateLimit: "2/h", Burst: 2, Per: "kwarg:case"}
	flaky     = definition{Name: "flaky", Queue: workQueue, Retry: twoAttempts}
	billing   = definition{Name: "billing", Queue: workQueue, Durable: true}
	gathering = definition{Name: "gathering", Queue: workQueue, Durable: true}
	holdable  = definition{Name: "holdable", Queue: workQueue, MaxRunning: 1, Per: "kwarg:case"}
	oldReport = definition{Name: "old_report", Queue: workQueue}
	newReport = definition{Name: "new_report", Queue: workQueue}
	celeryJob = definition{Name: "celery_job", Queue: "celery"}

	// filler keeps a slot busy. Its jobs belong to no case, so their own requests never fail.
	filler = magne.Job[time.Duration]{Name: "filler", Queue: workQueue}
)

func (s *site) handlers() []magne.Role {
	role := func(d definition, f func(*trial, context.Context, arguments) (string, error)) magne.Role {
		return d.Do(func(ctx context.Context, a arguments) (string, error) {
			if c, ok := s.trials.Load(a.Case); ok {
				return f(c.(*trial), ctx, a)
			}
			return "", nil // a case that has failed can leave jobs behind
		})
	}
	return []magne.Role{
		role(plain, (*trial).plain), role(queued, (*trial).plain), role(limited, (*trial).plain), role(flaky, (*trial).flaky),
		role(billing, (*trial).billing), role(gathering, (*trial).gathering), role(celeryJob, (*trial).celery),
		role(holdable, (*trial).plain), role(oldReport, (*trial).report), role(newReport, (*trial).report),
		filler.Do(s.fill),
	}
}

func (s *site) fill(_ context.Context, takes time.Duration) error {
	if takes == longFiller {
		s.longFillers.Add(1)
	}
	<-time.After(takes)
	return nil
}

// plain succeeds. It may run again only after a lost lease.
func (c *trial) plain(_ context.Context, a arguments) (string, error) {
	if c.note("ran "+a.Name) > 1 && !c.mayHaveLostLease() {
		c.violate("the job %s ran again after it had succeeded", a.Name)
	}
	return a.Name, nil
}

// flaky fails until the scenario has repaired it.
func (c *trial) flaky(ctx context.Context, a arguments) (string, error) {
	if c.count("repaired") > 0 {
		return c.plain(ctx, a)
	}
	c.note(fmt.Sprint("failed attempt ", task.Current(ctx).Attempt))
	return "", errors.New("a planned failure")
}

// step runs a step whose name is the same in each round and job, and whose result is not. Once the task has had the
// result, the step is recorded, and may run again only after a lost lease.
func (c *trial) step(ctx context.Context, a arguments, name string) error {
	want := fmt.Sprintf("%s of %s, round %d", name, a.Name, a.Round)
	got, err := task.Step(ctx, name, func(context.Context) (string, error) {
		c.note("ran " + want)
		if c.count("recorded "+want) > 0 && !c.mayHaveLostLease() {
			c.violate("the step %s ran again after it was recorded", want)
		}
		return want, nil
	})
	if err != nil {
		return err
	}
	c.note("recorded " + want)
	if got != want {
		c.violate("the step %s has the result of the step %s", want, got)
	}
	return nil
}

func waitEvent(name string, round int) string {
	return fmt.Sprintf("%s waits in round %d", name, round)
}

// billing takes one signal in each round, between two steps, and returns its name and all signals.
func (c *trial) billing(ctx context.Context, a arguments) (string, error) {
	if err := c.step(ctx, a, "invoice"); err != nil {
		return "", err
	}
	c.note(waitEvent(a.Name, a.Round))
	signal, err := task.WaitFor[string](ctx, "paid", time.Hour)
	for err == nil && c.mayArriveTwice(a, signal) {
		signal, err = task.WaitFor[string](ctx, "paid", time.Hour)
	}
	if err != nil {
		return "", err
	}
	if want := signalOf(a.Name, a.Round); signal != want {
		c.violate("got the signal %s, want %s", signal, want)
	}
	if err := c.step(ctx, a, "charge"); err != nil {
		return "", err
	}
	a.Taken += signal
	return nextRound(ctx, a)
}

// mayArriveTwice reports whether the client has sent an earlier signal again after an error, in a way that cannot be
// recognized: by a command without a key, or after its job had been replaced.
func (c *trial) mayArriveTwice(a arguments, signal string) bool {
	if !strings.HasPrefix(signal, a.Name) {
		return c.count(clientError) > 0
	}
	return strings.Contains(a.Taken, signal) && c.count("sent without an id: "+signal) > 1
}

func nextRound(ctx context.Context, a arguments) (string, error) {
	if a.Round == a.Rounds {
		return a.Taken, nil
	}
	a.Round++
	return "", task.Restart(ctx, a)
}

// gathering sends a child job and gathers two members in each round, and returns the members' results.
func (c *trial) gathering(ctx context.Context, a arguments) (string, error) {
	named := func(name string) arguments { return arguments{Case: a.Case, Name: fmt.Sprint(name, a.Round)} }
	if _, err := plain.Send(ctx, magne.OnSuccess{}, named("child")); err != nil {
		return "", err
	}
	members, err := magne.Gather(ctx, "parts", time.Hour, plain.With(named("a")), plain.With(named("b")))
	if err != nil {
		return "", err
	}
	a.Taken += members[0].Result + members[1].Result
	return nextRound(ctx, a)
}

// celery runs until the scenario lets it end, or it is cancelled. Its records promise nothing about repeats.
func (c *trial) celery(ctx context.Context, a arguments) (string, error) {
	c.note("started " + a.Name)
	for c.count("release "+a.Name) == 0 {
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-c.ctx.Done():
			return "", nil
		case <-time.After(20 * time.Millisecond):
		}
	}
	return a.Name, nil
}
