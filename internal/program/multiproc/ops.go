package multiproc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Do implements control.Operator. The verbs in the switch get special handling. Any other command is
// for a pool: it goes to every replica, or to one if the name ends in its number, and is replayed
// when a replica restarts.
func (g *Group) Do(ctx context.Context, o control.Command) (r control.Result, err error) {
	base, number := control.CutReplica(o.On)
	m := g.replica(number)
	of := o
	of.On = base
	if g.Stopping() && slices.Contains([]string{"reload", "restart", "scale", "limit", "resume"}, o.Verb) {
		return r, errors.New("the instance is shutting down, and accepts no more changes")
	}
	switch o.Verb {
	case "reload", "diff":
		r.Changes, err = g.compare(ctx, o)
	case "cancel":
		r.Cancelled, err = g.cancel(ctx, o)
	case "restart":
		switch {
		case m == nil:
			err = g.restart(ctx, o)
		case base == "root":
			err = fmt.Errorf("the root of a replica cannot be restarted separately: restart %s", m.id)
		default:
			err = m.do(ctx, of)
		}
	case "signal", "kill", "recycle":
		if m != nil {
			return r, m.do(ctx, of)
		}
		err = g.controlProcess(ctx, o)
	default:
		replicas := g.replicas
		if number > 0 {
			replicas = []*replica{m}
		}
		if replicas[0] == nil {
			return r, fmt.Errorf("%s: %w", o.On, supervisor.ErrNotFound)
		}
		err = combineErrors(each(replicas, func(m *replica) (r control.Result, err error) {
			if r, err = m.client.Do(ctx, of); err == nil {
				m.overrides.note(of)
			}
			return r, err
		}))
	}
	return r, err
}

// restart restarts a node of the parent process. A pool is restarted in every replica. A worker,
// whose id has a slash, must be named with its replica.
func (g *Group) restart(ctx context.Context, o control.Command) error {
	if err := g.system.Restart(ctx, o.On); !errors.Is(err, supervisor.ErrNotFound) || strings.Contains(o.On, "/") {
		return err
	}
	return combineErrors(each(g.replicas, func(m *replica) (control.Result, error) { return m.client.Do(ctx, o) }))
}

// do sends a command to the replica and translates its error.
func (m *replica) do(ctx context.Context, o control.Command) error {
	_, err := m.client.Do(ctx, o)
	return translate(err)
}

// cancel cancels the running tasks with an id, and returns how many.
func (g *Group) cancel(ctx context.Context, o control.Command) (int, error) {
	base, number := control.CutReplica(o.On)
	if m := g.replica(number); m != nil {
		r, err := m.client.Do(ctx, control.Command{Verb: o.Verb, On: base})
		if err == nil && r.Cancelled > 0 || !errors.Is(err, control.ErrNotFound) && err != nil {
			return r.Cancelled, err
		}
	}
	// The id has no replica number, or its "@N" suffix is part of the message's own id. Try all
	// replicas.
	sum := 0
	answers := each(g.replicas, func(m *replica) (control.Result, error) { return m.client.Do(ctx, o) })
	for _, a := range answers {
		sum += a.value.Cancelled
	}
	if sum > 0 {
		return sum, nil
	}
	return 0, combineErrors(answers)
}

// controlProcess carries out a command on a replica's process: "signal" signals it, "kill" kills it
// and its children, and "recycle" replaces it after its running tasks have finished.
func (g *Group) controlProcess(ctx context.Context, o control.Command) error {
	i := slices.IndexFunc(g.replicas, func(m *replica) bool { return m.id == o.On })
	if i < 0 {
		return fmt.Errorf("%s: %w", o.On, supervisor.ErrNotFound)
	}
	p := g.replicas[i].proc.Load()
	switch {
	case p == nil:
		return fmt.Errorf("%s is not running", o.On)
	case o.Verb == "recycle":
		return g.system.Restart(ctx, o.On)
	case o.Verb == "kill":
		p.Kill()
		return nil
	}
	sig, err := control.ParseSignal(o.Signal)
	if err != nil {
		return err
	}
	return p.Signal(sig)
}

// combineErrors merges the replicas' errors into one. If all replicas return the same error, it is
// reported once.
func combineErrors[T any](answers []reply[T]) error {
	var errs []error
	var first error
	same := true
	for i, a := range answers {
		err := translate(a.err)
		if i == 0 {
			first = err
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", nodeID(a.number), err))
		}
		same = same && err != nil && first != nil && err.Error() == first.Error()
	}
	if same {
		return first
	}
	return joined(errs)
}

// translate converts an error of the control client to the one that an Operator should return.
func translate(err error) error {
	switch {
	case errors.Is(err, control.ErrNotFound):
		return supervisor.ErrNotFound
	case errors.Is(err, control.ErrUnreachable):
		return errors.New("it does not answer")
	}
	return err
}

// joined joins errors on one line. The result wraps its error only if there is exactly one.
func joined(errs []error) error {
	if len(errs) < 2 {
		return errors.Join(errs...)
	}
	texts := make([]string, len(errs))
	for i, err := range errs {
		texts[i] = err.Error()
	}
	return errors.New(strings.Join(texts, "; "))
}
