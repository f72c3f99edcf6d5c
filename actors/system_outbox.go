package actors

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/waitingjobs"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/wildcard"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// Outbox is an application's database with the table magne_outbox. The System publishes the jobs
// that the application commits to that table; see docs/outbox.md.
type Outbox struct {
	Name string  // the relay's node in the supervision tree is "outbox:" + Name
	DB   *sql.DB // PostgreSQL or SQLite, with any driver; the caller closes it after the System has stopped
	// SendTo lists the queues that jobs may go to, in addition to the queues of the System's pools.
	// Entries may be patterns, as in Pool.SendTo.
	SendTo []string
}

func (o *Outbox) check() error {
	switch {
	case o.Name == "" || strings.ContainsAny(o.Name, "/@"):
		return fmt.Errorf("actors: outbox %q: the name must not be empty or contain / or @", o.Name)
	case o.DB == nil:
		return fmt.Errorf("actors: outbox %q: DB is missing: open the database with your driver and set it", o.Name)
	}
	return nil
}

func checkOutboxes(all []Outbox) (errs []error) {
	for i, o := range all {
		errs = append(errs, o.check())
		if slices.ContainsFunc(all[:i], func(other Outbox) bool { return other.Name == o.Name }) {
			errs = append(errs, fmt.Errorf("actors: outbox %q: the name is taken", o.Name))
		}
	}
	return errs
}

// AddOutbox starts the relay of an outbox in a running System. It does not wait for the database.
func (s *System) AddOutbox(ctx context.Context, o Outbox) error {
	if err := o.check(); err != nil {
		return err
	}
	return s.system.Add(ctx, "root", s.relayChild(o))
}

// RemoveOutbox stops the relay of an outbox, and blocks until it has finished its current batch.
func (s *System) RemoveOutbox(ctx context.Context, name string) error {
	return s.system.Remove(ctx, "outbox:"+name)
}

// declareGrace is how long a relay waits at the start for the pools to declare their queues.
const declareGrace = 5 * time.Second

// relayChild returns the specification of a relay. It publishes through the broker actor's connection.
func (s *System) relayChild(o Outbox) supervisor.Child {
	relay := outbox.New(outbox.Options{
		Name: o.Name, DB: o.DB, Logger: s.log, Ready: s.status.accepts, Publish: s.status.publish,
		Encode: func(j *task.Job, at time.Time) (*broker.Publication, error) {
			if s.pools.reader(j.Queue) == nil && !wildcard.Matches(o.SendTo, j.Queue) {
				return nil, fmt.Errorf("no pool of this instance has the queue %q, and send_to of the outbox %q does not name it (in a Go program, pass the job to Start or Run)", j.Queue, o.Name)
			}
			return s.pools.encode(j, j.Queue, at, time.Now())
		},
	})
	s.relays.Store(relay, o.Name)
	run := func(ctx context.Context) error {
		s.relays.Store(relay, o.Name)
		defer s.relays.Delete(relay)
		select {
		case <-s.ready:
		case <-time.After(declareGrace):
		case <-ctx.Done():
		}
		relay.Run(ctx)
		return nil
	}
	return supervisor.Child{ID: "outbox:" + o.Name, Kind: treenode.Outbox, Producer: supervisor.Service(s.log, run), Inspect: relay.Inspect}
}

// relaySet holds, as its keys, what publishes jobs from a database: the relays of the outboxes, and the
// resumer of the job store. A relay's value is its name.
type relaySet struct{ sync.Map }

// caughtUp reports whether all have published their due jobs, including the rows that were in an outbox
// at the given time.
func (r *relaySet) caughtUp(since time.Time) bool {
	for key := range r.Range {
		switch relay := key.(type) {
		case *outbox.Relay:
			if !relay.CaughtUp(since) {
				return false
			}
		case *waitingjobs.Resumer:
			if !relay.CaughtUp() {
				return false
			}
		}
	}
	return true
}

// accepts returns why the broker cannot accept messages now, or nil.
func (s *brokerStatus) accepts() error {
	if reason, since := s.blocked(); !since.IsZero() {
		return fmt.Errorf("the broker blocks publishers: %s", reason)
	}
	if s.session.Load() != nil {
		return nil
	}
	why := cmp.Or(s.state.Load(), &sessionState{}).err
	return errors.New(strings.TrimSuffix("there is no connection to the broker: "+why, ": "))
}

// publish implements outbox.Options.Publish. It bypasses the spool, because a row may be deleted
// only after the broker's confirm.
func (s *brokerStatus) publish(ctx context.Context, all []*broker.Publication, done func([]error)) {
	err := s.sends.Load().Put(ctx, sendqueue.Batch{Publications: all, NoSpool: true, Done: func(r sendqueue.Result) {
		if r.Err == nil {
			r.Errs = make([]error, len(all))
		}
		done(r.Errs)
	}})
	if err != nil {
		done(slices.Repeat([]error{err}, len(all)))
	}
}
