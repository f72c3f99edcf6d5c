package messages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

// This file tells the job store about the messages that a command has changed, and asks it about others.

const (
	// storeTimeout is how long a command waits for a reply of the store, as for one of an instance.
	storeTimeout = fleet.Patience
	// slowCount is the time after which RabbitMQ stops waiting for a quorum queue, and says that it has no consumers.
	slowCount    = 250 * time.Millisecond
	jobsPerBatch = 500
)

var (
	errNoInstance = errors.New("no instance with the job store is running")
	errNoReply    = errors.New("an instance is running, but the job store has not answered")
	errUnsent     = errors.New("the broker has not accepted a request to the job store")
)

// isStalled reports whether a request to an instance has failed only for the present: the instance cannot carry it
// out, or the connection was lost.
func isStalled(err error) bool {
	failure, replied := errors.AsType[*publisher.TaskError](err)
	unanswered := errors.Is(err, errNoReply) || errors.Is(err, fleet.ErrNoReply)
	lost := errors.Is(err, errUnsent) || errors.Is(err, amqp.ErrLost)
	return unanswered || lost || replied && failure.Kind == jobstore.KindUnavailable
}

// HasStore reports whether an instance with a job store has ever run on the broker.
func (c *Client) HasStore(ctx context.Context) bool {
	_, err := c.admin.Queue(ctx, jobstore.Queue)
	return err == nil
}

// mayKeepRecords is false if the configuration shows that a queue's jobs have no records.
func (c *Client) mayKeepRecords(queue string) bool {
	keeps, known := c.opts.KeepsRecords[queue]
	return keeps || !known
}

// records is a connection to an instance with the job store. The zero value does nothing.
type records struct {
	caller  *publisher.Publisher
	timeout time.Duration // for one request
	began   time.Time     // by the database's clock; zero if there is nobody to ask
	ahead   time.Duration // how far that clock is ahead of this machine's
	skewed  bool          // the clocks differ by over a second, even if the reply was slow
	denied  bool          // this user may not see whether there is a store
	err     error         // the first failure; the goroutine of report owns it until done is closed

	changed     chan jobrecord.Message // add sends and flush closes; nil unless report has been called
	done        chan struct{}
	unconfirmed map[uint64]jobrecord.Message // by the tag of the original
}

// openRecords must be called before the first message is changed. The caller must call close.
func (c *Client) openRecords(ctx context.Context) *records {
	r := &records{timeout: storeTimeout, unconfirmed: map[uint64]jobrecord.Message{}}
	asked := time.Now()
	switch q, err := c.admin.Queue(ctx, jobstore.Queue); {
	case errors.Is(err, amqp.ErrNoQueue), errors.Is(err, broker.ErrDenied): // without a store, an operator has no permission on that name
		r.denied = errors.Is(err, broker.ErrDenied)
		return r
	case err != nil:
		r.err = err
	case q.Consumers == 0 && (q.Ready > 0 || time.Since(asked) < slowCount):
		r.err = errNoInstance
	default:
		r.caller, r.err = publisher.New(publisher.Options{Dialer: c.opts.Dialer}) //nolint:contextcheck // closing the publisher ends its sessions
	}
	if r.err == nil {
		var status jobstore.Record
		r.err = r.call(ctx, jobstore.TaskStatus, map[string]bool{"now": true}, &status)
		r.began = status.Now
	}
	if errors.Is(r.err, errNoReply) {
		if q, _ := c.admin.Queue(ctx, jobstore.Queue); q.Ready > 0 && q.Consumers == 0 { // nobody has received the request
			r.err = errNoInstance
		}
	}
	if !r.began.IsZero() {
		r.ahead = time.Until(r.began)
		r.skewed = r.ahead > time.Second || asked.Sub(r.began) > time.Second
	}
	return r
}

// openRecordsFor is like openRecords, but does not ask about a dead-letter queue whose pool keeps no records.
func (c *Client) openRecordsFor(ctx context.Context, deadQueue string) *records {
	if work, ok := strings.CutPrefix(deadQueue, amqp.DeadQueue("")); ok && !c.mayKeepRecords(work) {
		return new(records)
	}
	return c.openRecords(ctx)
}

// share returns records that use the same connection, and can be asked during report. It must not be closed.
func (r *records) share() *records {
	return &records{caller: r.caller, timeout: r.timeout, began: r.began, denied: r.denied, err: r.err}
}

func (r *records) usable() bool { return r.err == nil && !r.began.IsZero() }

func (r *records) call(ctx context.Context, name string, kwargs, result any) error {
	return r.callWithin(ctx, r.timeout, name, kwargs, result)
}

// status returns the record of an id, unless this request or an earlier one has failed.
func (r *records) status(ctx context.Context, id string) (found jobstore.Record, answered bool) {
	if r.usable() && jobstore.CheckID(id) == nil {
		args, _ := json.Marshal([]string{id}) // it has only a string
		r.err = r.request(ctx, r.timeout, &task.Message{Name: jobstore.TaskStatus, Args: args}, &found)
		answered = r.err == nil
	}
	return found, answered
}

func (r *records) callWithin(ctx context.Context, timeout time.Duration, name string, kwargs, result any) (err error) {
	m := &task.Message{Name: name}
	if name == jobstore.TaskStatus { // that request needs an id
		m.Args = []byte(`["-"]`)
	}
	if m.Kwargs, err = json.Marshal(kwargs); err != nil {
		return err
	}
	return r.request(ctx, timeout, m, result)
}

func (r *records) request(ctx context.Context, timeout time.Duration, m *task.Message, result any) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errNoReply)
	defer cancel()
	m.ID = uuid.NewString()
	raw, err := r.caller.Call(ctx, jobstore.Queue, m)
	if err != nil && errors.Is(context.Cause(ctx), errNoReply) {
		return r.timeoutError(err, timeout)
	}
	if failure, replied := errors.AsType[*publisher.TaskError](err); replied { // the id "-" names no job
		failure.Message = strings.Replace(failure.Message, `read job "-": `, "", 1)
	}
	if err != nil || len(raw) == 0 {
		return job.WithoutRequestID(err, m.ID)
	}
	return json.Unmarshal(raw, result)
}

// timeoutError returns the error of a request that has timed out with err.
func (r *records) timeoutError(err error, timeout time.Duration) error {
	if _, unsent := errors.AsType[*publisher.Error](err); !unsent {
		return fmt.Errorf("%w within %v", errNoReply, timeout)
	}
	if _, since := r.caller.Blocked(); !since.IsZero() { // this is not a stall, because deleting messages may end the alarm
		return fmt.Errorf("the broker has not accepted a request to the job store within %v, for example because of an alarm", timeout)
	}
	return fmt.Errorf("%w within %v", errUnsent, timeout)
}

// ask sends a request with a job.Report, unless an earlier one has failed.
func (r *records) ask(ctx context.Context, name string, report any) (result job.ReportResult) {
	if r.usable() {
		r.err = r.call(ctx, name, report, &result)
	}
	return result
}

// report calls send in the background with batches of the messages from add. Until flush, only send may call ask.
func (r *records) report(send func([]jobrecord.Message)) {
	if !r.usable() {
		return
	}
	r.changed = make(chan jobrecord.Message, jobsPerBatch)
	r.done = make(chan struct{})
	// Goroutines: sends the requests; ends in flush.
	go func() {
		defer close(r.done)
		for first := range r.changed {
			batch := []jobrecord.Message{first}
			for range len(r.changed) {
				batch = append(batch, <-r.changed)
			}
			send(batch)
		}
	}()
}

// add notes a message that has been changed. It blocks while too many are waiting.
func (r *records) add(m jobrecord.Message) {
	if r.changed != nil && m.ID != "" {
		r.changed <- m
	}
}

// afterConfirm notes that the message with a tag is being republished as m. It returns the function for
// mover.onConfirm, which reports a confirmed copy and acks its original.
func (r *records) afterConfirm(remove removeFunc, tag uint64, m jobrecord.Message) func(uint64) error {
	r.unconfirmed[tag] = m
	return func(confirmed uint64) error {
		r.add(r.unconfirmed[confirmed])
		delete(r.unconfirmed, confirmed)
		return remove(confirmed, func() {})
	}
}

// flush ends report, and blocks until the store has been told about all messages.
func (r *records) flush() {
	if r.changed != nil {
		close(r.changed)
		<-r.done
		r.changed = nil
	}
}

// close calls flush, and returns the first failure.
func (r *records) close(ctx context.Context) error {
	r.flush()
	if r.caller != nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = r.caller.Close(ctx) // each request has already been answered or has failed
	}
	return r.err
}

// describe describes a message for a queue to the store.
func (r *records) describe(d *broker.Delivery, queue string) jobrecord.Message {
	if r.began.IsZero() {
		return jobrecord.Message{}
	}
	return dlq.Describe(d, queue)
}
