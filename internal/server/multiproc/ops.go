package multiproc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Do implements control.Operator. What is about a pool is done by each copy, or by the one
// that the name ends with, and again by those that are started later: any order is, unless
// it is said here what it means for copies.
func (g *Group) Do(ctx context.Context, o control.Order) (r control.Result, err error) {
	base, number := control.CutCopy(o.On)
	m, of := g.member(number), o
	of.On = base
	switch o.Verb {
	case "reload", "diff":
		r.Changes, err = g.compare(ctx, o)
	case "cancel":
		r.Cancelled, err = g.cancel(ctx, o)
	case "restart":
		switch {
		case m == nil:
			err = g.system.Restart(ctx, o.On)
		case base == "root":
			err = fmt.Errorf("the root of a copy is its process: restart %s", m.id)
		default:
			err = m.do(ctx, of)
		}
	case "signal", "kill", "recycle":
		if m != nil {
			return r, m.do(ctx, of)
		}
		err = g.toCopy(ctx, o)
	default:
		members := g.members
		if number > 0 {
			members = []*member{m}
		}
		if members[0] == nil {
			return r, fmt.Errorf("%s: %w", o.On, supervisor.ErrNotFound)
		}
		err = unite(each(members, func(m *member) (r control.Result, err error) {
			if r, err = m.client.Do(ctx, of); err == nil {
				m.standing.note(of)
			}
			return r, err
		}))
	}
	return r, err
}

// do has the copy carry out an order, and returns its error in the words of an instance.
func (m *member) do(ctx context.Context, o control.Order) error {
	_, err := m.client.Do(ctx, o)
	return translate(err)
}

// cancel cancels the running tasks with an id, and returns how many.
func (g *Group) cancel(ctx context.Context, o control.Order) (int, error) {
	base, number := control.CutCopy(o.On)
	if m := g.member(number); m != nil {
		r, err := m.client.Do(ctx, control.Order{Verb: o.Verb, On: base})
		if err == nil && r.Cancelled > 0 || !errors.Is(err, control.ErrNotFound) && err != nil {
			return r.Cancelled, err
		}
	}
	// Without a number, or with one that belongs to the id of a message.
	sum, answers := 0, each(g.members, func(m *member) (control.Result, error) { return m.client.Do(ctx, o) })
	for _, a := range answers {
		sum += a.value.Cancelled
	}
	if sum > 0 {
		return sum, nil
	}
	return 0, unite(answers)
}

// toCopy sends a signal to the process of a copy, kills it with all that it has started,
// or puts another one in its place once its tasks have ended.
func (g *Group) toCopy(ctx context.Context, o control.Order) error {
	i := slices.IndexFunc(g.members, func(m *member) bool { return m.id == o.On })
	if i < 0 {
		return fmt.Errorf("%s: %w", o.On, supervisor.ErrNotFound)
	}
	p := g.members[i].proc.Load()
	switch {
	case p == nil:
		return fmt.Errorf("%s does not run now", o.On)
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

// unite is one error of those that the copies have answered. What all of them say
// is said once.
func unite[T any](answers []answer[T]) error {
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

// translate puts an error of a client into the words of an instance.
func translate(err error) error {
	switch {
	case errors.Is(err, control.ErrNotFound):
		return supervisor.ErrNotFound
	case errors.Is(err, control.ErrUnreachable):
		return errors.New("it does not answer")
	}
	return err
}

// joined is all errors in one line. What none of them wraps alone it does not wrap.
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
