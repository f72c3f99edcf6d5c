package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/units"
)

// dueFlags holds --in and --at, which set a job's due time.
type dueFlags struct{ in, at string }

func (f *dueFlags) add(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.in, "in", "", "deliver it after this `TIME`: 90s, 10m, 1h30m, 7d, 2w; at most a year")
	fs.StringVar(&f.at, "at", "", "deliver it at this `TIME`: 2026-12-01T08:00Z, 2026-12-01T08:00:30+01:00; immediately if that is in the past")
	term.Exclusive(cmd, "in", "at")
}

// read returns the due time, or nil if neither flag is given.
func (f *dueFlags) read(now time.Time) (*time.Time, error) {
	var due time.Time
	switch {
	case f.in != "":
		delay, ok := units.ParseDuration(f.in)
		if !ok {
			return nil, exit.UsageError(fmt.Errorf("--in %q is not a valid duration", f.in), "write --in 90s, 10m, 1h30m, 7d or 2w")
		}
		due = now.Add(delay)
	case f.at != "":
		var err error
		if due, err = parseAt(f.at); err != nil {
			return nil, err
		}
	default:
		return nil, nil //nolint:nilnil // at once
	}
	if due.Sub(now) > delayqueue.MaxDelay {
		return nil, exit.UsageError(fmt.Errorf("%s is more than a year from now", due.UTC().Format(time.RFC3339)), "a job can wait for 366 days at most")
	}
	due = due.UTC().Truncate(time.Millisecond)
	return &due, nil
}

// parseBefore parses --before: an RFC 3339 time, a date in UTC, or a duration before now.
func parseBefore(text string, now time.Time) (time.Time, error) {
	if t, ok := units.ParsePast(text, now); ok {
		return t, nil
	}
	return time.Time{}, exit.UsageError(fmt.Errorf("--before %q is not a valid time", text), "write --before 2026-12-01T08:00:00Z, 2026-12-01, or how long ago: 24h, 7d")
}

// parseAt parses --at: an RFC 3339 time, with or without seconds. The time zone is required, so that
// a script means the same on every machine.
func parseAt(text string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if _, err := time.Parse(layout, text); err == nil {
			return time.Time{}, exit.UsageError(fmt.Errorf("--at %q has no time zone", text), "write --at %sZ for UTC, or %s+01:00", text, text)
		}
	}
	return time.Time{}, exit.UsageError(fmt.Errorf("--at %q is not a valid time", text), "write --at 2026-12-01T08:00Z, or with seconds and another zone 2026-12-01T08:00:30+01:00")
}

// declareTime is the minimum timeout for declaring the delay queues, which can create
// about 500 exchanges, queues and bindings.
const declareTime = 2 * time.Minute

// prepare declares the delay queues and their binding to the target queue if the job is delayed. If
// the user lacks the permission, it assumes that they already exist.
func (t *target) prepare(ctx context.Context, session broker.Session) error {
	t.restartDelay()
	if t.due == nil || time.Until(*t.due) <= 0 {
		return nil
	}
	err := declareDelay(ctx, session, t.queue.Name, time.Until(*t.due), t.timeout)
	t.restartDelay()
	return err
}

// checkUnusedExchange handles --exchange for a delayed job, which goes from the delay queues straight to its queue.
func (t *target) checkUnusedExchange(ctx context.Context, e *term.Env, exchange string) error {
	if t.due == nil || time.Until(*t.due) <= 0 || exchange == "" || exchange == topology.EntryExchange {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	admin, err := t.dialer.Admin(ctx)
	if err != nil {
		return connect.Unreachable(t.file, err)
	}
	defer admin.Close(ctx)
	seen, err := admin.LookExchange(ctx, broker.Exchange{Name: exchange, Kind: "direct", Durable: true})
	if err == nil && seen.Presence == amqp.Missing {
		return exit.Failed(exit.CodeError, fmt.Errorf("the exchange %q does not exist", exchange), "nothing was published: leave out --exchange, which a delayed job does not need")
	}
	fmt.Fprintf(e.Stderr, "warning: a delayed job goes only to the queue %q, and not through the exchange %q\n", t.queue.Name, exchange)
	return nil
}

// restartDelay counts the delay of --in from now, so that a slow login or the first declaration of
// the delay queues does not shorten it.
func (t *target) restartDelay() {
	if t.in > 0 {
		due := time.Now().Add(t.in).UTC().Truncate(time.Millisecond)
		t.due = &due
	}
}

// declareDelay declares any missing delay queues and binds them to queue, which must exist.
func declareDelay(ctx context.Context, session broker.Session, queue string, delay, timeout time.Duration) error {
	if err := delayqueue.Routable(queue); err != nil {
		return exit.UsageError(err, "jobs for this queue cannot be delayed")
	}
	timeout = max(timeout, declareTime)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := new(delayqueue.Declarer).Declare(ctx, session, queue, delay)
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return connect.TimeoutError(timeout, idleTimeout)
	case errors.Is(err, delayqueue.ErrQueue):
		return exit.Failed(exit.CodeError, err, "the queue %q does not exist: check the name, or start `magne-actors run` to declare the pools' queues", queue)
	case errors.Is(err, broker.ErrTopology):
		return exit.Failed(exit.CodeError, err, "nothing was published: this delay needs %d delay queues and room for 8 other queues; a shorter delay needs fewer", len(delayqueue.TopologyFor(delay).Queues))
	case errors.Is(messages.MarkLost(err), amqp.ErrLost):
		return exit.Failed(exit.CodeTemporary, err, "nothing was published: try again")
	}
	return err
}

// delay routes p through the delay queues if it has a due time.
func (t *target) delay(p *broker.Publication) {
	if t.due == nil {
		return
	}
	delayqueue.Postpone(p, t.queue.Name, *t.due, time.Now())
}

func (t *target) dueText() string {
	if t.due == nil {
		return ""
	}
	return dueIn(*t.due, time.Now())
}

// dueIn describes a due time for the summary line of publish.
func dueIn(due, now time.Time) string {
	moment := due.Format(time.RFC3339)
	wait := due.Sub(now)
	switch {
	case wait <= 0:
		return fmt.Sprintf(", due %s, which is in the past: delivered immediately", moment)
	case wait < time.Second:
		return fmt.Sprintf(", due %s (in less than 1s)", moment)
	}
	return fmt.Sprintf(", due %s (in %v)", moment, wait.Round(time.Second))
}
