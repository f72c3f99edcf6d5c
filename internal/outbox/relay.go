package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/database/failover"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
)

const (
	// pollEvery is how often an idle relay looks for rows. PostgreSQL's NOTIFY would be quicker, but
	// transactions that use it commit one at a time.
	pollEvery = 100 * time.Millisecond
	// lease is how long the rows of a dead relay stay claimed. A relay that waits for the broker
	// renews its claim every renewEvery.
	lease      = 10 * time.Second
	renewEvery = 2 * time.Second

	confirmTimeout  = 30 * time.Second // limits how long one queue can hold up the rows for the others
	databaseTimeout = 10 * time.Second
	stopTimeout     = 3 * time.Second // for finishing the current batch; less than a supervisor waits
	minRetry        = time.Second
	maxRetry        = 30 * time.Second

	retriesPerSecond = 100 // of all failing rows together
)

// Options configures a Relay. Only Logger is optional.
type Options struct {
	Name string
	DB   *sql.DB
	// Encode builds the message for a job that starts at the given time, or immediately if that is zero.
	Encode func(j *task.Job, at time.Time) (*broker.Publication, error)
	// Ready returns why the broker cannot accept messages now, or nil. It must not block.
	Ready func() error
	// Publish makes one attempt to publish each message, without blocking. It calls done exactly once,
	// at the latest soon after ctx ends, with an error or nil for each message. nil means confirmed.
	Publish func(ctx context.Context, all []*broker.Publication, done func([]error))
	Logger  *slog.Logger
}

// Relay publishes the rows of one outbox table. Only the goroutine of Run uses the fields that are
// not atomic.
type Relay struct {
	o     Options
	table *Table // nil until the database has been reached

	confirmed []change // rows that are published but not deleted yet
	state     state
	nextCount time.Time // when state.summary is out of date

	status   atomic.Pointer[status]
	caughtUp atomic.Pointer[time.Time] // when the latest search that found no row began, or nil
}

// New returns a Relay. It does not use the database yet.
func New(o Options) *Relay {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	r := &Relay{o: o}
	r.status.Store(&status{})
	return r
}

// CaughtUp reports whether a search that began after since has found no due row. It does
// not block.
func (r *Relay) CaughtUp(since time.Time) bool {
	at := r.caughtUp.Load()
	return at != nil && at.After(since)
}

// Run publishes rows until ctx ends, and then finishes its current batch. It reports failures of the
// database or the broker as warnings and keeps trying, because a restart would not fix them.
func (r *Relay) Run(ctx context.Context) {
	working, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopTimeout, abort) })()
	for ctx.Err() == nil {
		busy, err := r.pass(working)
		if ctx.Err() != nil {
			return
		}
		r.report(err)
		if failover.IsReadOnly(err) {
			failover.Reconnect(working, r.o.DB)
		}
		wait := pollEvery
		if err != nil {
			wait = minRetry
		} else if busy {
			continue
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

// pass publishes one batch, and reports whether there was one. The error is the database's.
func (r *Relay) pass(ctx context.Context) (busy bool, err error) {
	rows, err := r.claim(ctx)
	if err == nil && len(rows) > 0 {
		err = r.settle(ctx, rows, r.publish(ctx, rows))
	}
	if err == nil {
		err = r.count(ctx)
	}
	return len(rows) > 0, err
}

func (r *Relay) claim(ctx context.Context) (rows []Row, err error) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	if r.table == nil {
		if r.table, err = Open(ctx, r.o.DB); err != nil {
			return nil, err
		}
	}
	// Claim nothing while deleting fails, or the same rows would be published again and again.
	if err := r.removeConfirmed(ctx); err != nil {
		return nil, err
	}
	if r.state.broker = r.o.Ready(); r.state.broker != nil {
		return nil, nil // leave the rows to an instance that can publish them
	}
	began := time.Now()
	if rows, err = r.table.claim(ctx, lease); err == nil && len(rows) == 0 {
		r.caughtUp.Store(&began)
	}
	return rows, err
}

func (r *Relay) removeConfirmed(ctx context.Context) error {
	err := r.table.remove(ctx, r.confirmed)
	if err == nil {
		r.confirmed = nil
	}
	return err
}

// rowError is a failure that concerns one row, unlike a lost connection. It is stored in the row.
type rowError struct{ error }

// publish returns for each row nil if the broker has confirmed it, and otherwise the error.
func (r *Relay) publish(ctx context.Context, rows []Row) []error {
	errs := make([]error, len(rows))
	var messages []*broker.Publication
	var sent []int // for each message, the index of its row
	var queues []string
	for i := range rows {
		p, queue, err := r.message(&rows[i])
		if err != nil {
			errs[i] = rowError{err}
			continue
		}
		messages = append(messages, p)
		sent = append(sent, i)
		queues = append(queues, queue)
	}
	if len(messages) > 0 {
		for i, err := range r.await(ctx, rows, messages) {
			errs[sent[i]] = r.classify(err, queues[i])
		}
	}
	return errs
}

func (r *Relay) message(row *Row) (p *broker.Publication, queue string, err error) {
	j, at, err := row.Job()
	if err == nil {
		p, err = r.o.Encode(&j, at)
	}
	if err != nil {
		return nil, "", err
	}
	p.AppID = job.AppID
	job.Inherit(p, &task.Message{Headers: j.Headers}) // copies the trace context to the AMQP headers
	job.NoteWritten(p, row.Created)
	return p, j.Queue, nil
}

// await publishes the messages, and keeps the rows claimed until the broker has answered.
func (r *Relay) await(ctx context.Context, rows []Row, messages []*broker.Publication) []error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	done := make(chan []error, 1)
	r.o.Publish(ctx, messages, func(errs []error) { done <- errs })
	renew := time.NewTicker(renewEvery)
	defer renew.Stop()
	for {
		select {
		case errs := <-done:
			return errs
		case <-renew.C:
			r.state.broker = cmp.Or(r.o.Ready(), errUnconfirmed)
			r.report(r.renew(ctx, rows))
		}
	}
}

var errUnconfirmed = errors.New("the broker has not confirmed the last messages")

func (r *Relay) renew(ctx context.Context, rows []Row) error {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	claims := make([]change, len(rows))
	for i := range rows {
		claims[i] = rows[i].change(lease, "")
	}
	if err := r.table.postpone(ctx, claims); err != nil {
		return err
	}
	return r.count(ctx)
}

// classify turns the broker's answer to a message into a rowError if it concerns that message.
func (r *Relay) classify(err error, queue string) error {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(broker.ErrUnroutable, broker.ErrTopology):
		return rowError{fmt.Errorf("the queue %q does not exist: %w", queue, err)}
	case is(broker.ErrForbidden, broker.ErrRefused, broker.ErrInvalid):
		return rowError{fmt.Errorf("the broker refused the job for the queue %q: %w", queue, err)}
	case is(context.DeadlineExceeded) && r.o.Ready() == nil:
		return rowError{fmt.Errorf("the broker did not confirm the job for the queue %q within %v", queue, confirmTimeout)}
	}
	return err
}

// settle deletes the confirmed rows, and releases the others for a later attempt.
func (r *Relay) settle(ctx context.Context, rows []Row, errs []error) error {
	var failed []change
	var failing int64
	if s := r.state.summary; s != nil {
		failing = s.Failed
	}
	for i, err := range errs {
		row := &rows[i]
		if _, own := errors.AsType[rowError](err); own {
			failed = append(failed, row.change(retryAfter(time.Since(row.Created), failing), oneLine(err)))
		} else if err != nil {
			failed = append(failed, row.change(minRetry, ""))
		} else {
			r.confirmed = append(r.confirmed, row.change(0, ""))
			r.state.published++
		}
	}
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	if err := r.removeConfirmed(ctx); err != nil {
		return err
	}
	return r.table.postpone(ctx, failed)
}

// retryAfter is the backoff of a failed row. It grows with the row's age, so the table needs no
// count of attempts. It also grows with the number of failing rows, so that their retries together
// put only a small load on the application's database.
func retryAfter(age time.Duration, failing int64) time.Duration {
	return max(min(max(age/4, minRetry), maxRetry), time.Duration(failing)*time.Second/retriesPerSecond)
}

// count refreshes the summary every second. It does so less often in a table so large that counting
// would take more than a twentieth of the relay's time.
func (r *Relay) count(ctx context.Context) error {
	began := time.Now()
	if began.Before(r.nextCount) && r.state.failures == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	summary, err := r.table.Summarize(ctx)
	if err == nil {
		r.state.summary = &summary
		r.nextCount = began.Add(min(max(time.Second, 20*time.Since(began)), maxRetry))
	}
	return err
}
