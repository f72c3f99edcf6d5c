package amqp

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// Time limits for opening one connection. The shorter one applies if there are other brokers to try.
const (
	dialTimeout         = 30 * time.Second
	failoverDialTimeout = 10 * time.Second
)

// Rotation remembers which of Dialer.URLs the latest session connected to, so that the next session
// tries the others first. The zero value is ready for use. Copies of a Dialer share it.
type Rotation struct{ last atomic.Pointer[string] }

// urls returns the broker URLs to try.
func (d Dialer) urls() []string {
	if len(d.URLs) > 0 {
		return d.URLs
	}
	return []string{d.URL}
}

// dialOrder returns the URLs in the order in which to try them. The order is random, to spread
// clients over the brokers. Only the latest session's broker has a fixed position. A new session
// tries it last, because the previous session failed there. An auxiliary connection, such as an
// Admin's, tries it first.
func (d Dialer) dialOrder(session bool) []string {
	list := slices.Clone(d.urls())
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	if d.Rotation == nil {
		return list
	}
	if last := d.Rotation.last.Load(); last != nil {
		if i := slices.Index(list, *last); i >= 0 {
			list = slices.Delete(list, i, i+1)
			at := 0
			if session {
				at = len(list)
			}
			list = slices.Insert(list, at, *last)
		}
	}
	return list
}

// open validates the options and connects to the first URL that works. The returned Dialer has that
// URL in its URL field. session is true if the connection is for a new session.
func (d Dialer) open(ctx context.Context, role string, session bool) (Dialer, *connection, error) {
	if err := d.validate(); err != nil {
		return d, nil, err
	}
	var failed failoverError
	for _, u := range d.dialOrder(session) {
		d.URL = u
		l, err := d.openOne(ctx, role)
		if err == nil {
			if d.Rotation != nil && session {
				d.Rotation.last.Store(&u)
			}
			return d, l, nil
		}
		failed = append(failed, err)
		if ctx.Err() != nil {
			break
		}
	}
	if len(failed) == 1 {
		return d, nil, failed[0]
	}
	return d, nil, failed
}

// openOne connects to d.URL. It tries a second time if the broker closes the connection during the
// login without a reply.
func (d Dialer) openOne(ctx context.Context, role string) (*connection, error) {
	l, err := d.connect(ctx, role)
	if errors.Is(err, errLoginClosed) && ctx.Err() == nil {
		l, err = d.connect(ctx, role)
		if errors.Is(err, errLoginClosed) {
			err = fmt.Errorf("%w: %w", broker.ErrDenied, err)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("amqp: connect to %s: %w", d.where(), err)
	}
	return l, nil
}

// failoverError holds the connection error of each broker that was tried. It wraps broker.ErrDenied
// only if all of them denied access, because a retry may still reach one of the others.
type failoverError []error

func (e failoverError) Error() string {
	texts := make([]string, len(e))
	for i, err := range e {
		texts[i] = strings.TrimPrefix(err.Error(), "amqp: ")
	}
	return fmt.Sprintf("amqp: cannot connect to any of %d brokers: %s", len(e), strings.Join(texts, "; "))
}

func (e failoverError) Unwrap() []error {
	others := slices.DeleteFunc(slices.Clone(e), func(err error) bool { return errors.Is(err, broker.ErrDenied) })
	if len(others) > 0 {
		return others
	}
	return e
}
