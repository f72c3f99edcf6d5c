package publisher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/trace"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/queued"
	"github.com/magne-actors/magne-actors/internal/refusal"
	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/spans"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Defaults of Options.
const (
	DefaultWindow     = 1000 // same as the default of amqp.Dialer.PublishWindow
	DefaultMinBackoff = 100 * time.Millisecond
	DefaultMaxBackoff = 30 * time.Second
	DefaultSpoolAfter = 2 * time.Second
)

// resetAfter is how long a session must last for the reconnect backoff to reset. The runtime uses the
// same value.
const resetAfter = 2 * time.Second

// Options configures a Publisher. Only Dialer is required.
type Options struct {
	// Dialer connects to the broker, or to one of several equivalent brokers. It is usually an
	// amqp.Dialer with OneConnection set.
	Dialer broker.Dialer
	// Declare lists queues to declare on each new session before publishing, so that messages arrive
	// even if no worker has run yet. amqp.QuorumQueue("orders") matches the workers' default. If a
	// declaration fails, the Publisher logs the error and publishes anyway.
	Declare []broker.Queue
	// Window is the maximum number of pending publications. When it is reached, Publish and Async
	// wait. It should not exceed the session's confirm window (amqp.Dialer.PublishWindow, also 1000
	// by default). Default: 1000.
	Window int
	// MinBackoff and MaxBackoff limit the wait before reconnecting and before resending a refused
	// message. The wait doubles from MinBackoff up to MaxBackoff, with a jitter of up to 50 % in
	// either direction. Defaults: 100 ms and 30 s.
	MinBackoff, MaxBackoff time.Duration
	// FailBlocked makes unsent publications fail immediately with ErrBlocked while the broker blocks
	// publishers, even if there is a spool. By default they wait.
	FailBlocked bool
	// Codec encodes the bodies of jobs. Default: codec.JSON.
	Codec task.Codec
	// AppID is the app-id property of jobs. Default: magne-actors.
	AppID string
	// SpoolDir, if not empty, is a directory that stores messages while the broker cannot accept
	// them, see the package comment. It is created if it is missing.
	SpoolDir string
	// SpoolMaxBytes limits the total size of the files in SpoolDir. Default: 256 MiB.
	SpoolMaxBytes int64
	// SpoolAfter is how long the broker may be unreachable or block publishers before messages are
	// written to the spool. Default: 2 s.
	SpoolAfter time.Duration
	// TracerProvider, if not nil, turns on tracing: Send, SendTo, Call and CallTo create an
	// OpenTelemetry span and pass its context on to the job. See docs/tracing.md.
	TracerProvider trace.TracerProvider
	// Logger receives reports of lost sessions and failed connection attempts. Default: no logging.
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	o.Window = cmp.Or(o.Window, DefaultWindow)
	o.MinBackoff = cmp.Or(o.MinBackoff, DefaultMinBackoff)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, max(o.MinBackoff, DefaultMaxBackoff))
	o.AppID = cmp.Or(o.AppID, "magne-actors")
	o.SpoolAfter = cmp.Or(o.SpoolAfter, DefaultSpoolAfter)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Codec == nil {
		o.Codec = codec.JSON{}
	}
	return o
}

func (o *Options) validate() error {
	var errs []error
	check := func(ok bool, text string) {
		if !ok {
			errs = append(errs, errors.New("publisher: "+text))
		}
	}
	check(o.Dialer != nil, "Dialer is required, for example an amqp.Dialer")
	check(o.Window > 0, "Window must be positive")
	check(o.MinBackoff > 0 && o.MaxBackoff >= o.MinBackoff, "want 0 < MinBackoff <= MaxBackoff")
	check(o.SpoolAfter >= 0, "SpoolAfter must not be negative")
	check(o.SpoolDir != "" || o.SpoolMaxBytes == 0, "SpoolMaxBytes requires SpoolDir")
	return errors.Join(errs...)
}

var (
	// ErrBlocked means that the broker blocks publishers because of a memory or disk alarm, and
	// either Options.FailBlocked is set or the context ended during the wait.
	ErrBlocked = errors.New("the broker blocks publishers")
	// ErrClosed means that the Publisher was closed.
	ErrClosed = errors.New("publisher closed")
	// ErrIDInUse means that a job was not sent, because an earlier job with the id from magne.ID would have kept it
	// from running. Like the other reasons for an unsent job, it is wrapped in an [*Error].
	ErrIDInUse = errors.New("the id is in use")
)

// Publisher publishes messages and reconnects as needed. All methods are safe for concurrent use.
type Publisher struct {
	o       Options
	out     *sendqueue.Queue
	spool   *spool.Spool // nil if no spool is configured
	dialer  *dialer
	tracer  *spans.Tracer // nil if tracing is off
	counts  counts
	records *queued.Reporter

	closeOnce sync.Once
	closeErr  error
}

// New returns a Publisher, which the caller must close. It connects on first use. With a spool it
// connects immediately, because the spool may already contain messages.
func New(o Options) (*Publisher, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	backoff := restart.Backoff{Initial: o.MinBackoff, Max: o.MaxBackoff, Jitter: 0.5, ResetAfter: resetAfter}
	with := sendqueue.Options{
		Window: o.Window, Backoff: backoff, FailBlocked: o.FailBlocked, SpoolAfter: o.SpoolAfter,
		ErrBlocked: ErrBlocked, ErrClosed: ErrClosed, Logger: o.Logger,
	}
	p := &Publisher{o: o, tracer: spans.New(o.TracerProvider)}
	p.records = queued.NewReporter(p.Begin, func(cause string) {
		o.Logger.Warn("jobs are sent, but may have no record while they are queued", "why", cause)
	})
	if o.SpoolDir != "" {
		var err error
		if p.spool, err = spool.Open(spool.Options{Dir: o.SpoolDir, MaxBytes: o.SpoolMaxBytes, Logger: o.Logger}); err != nil {
			return nil, fmt.Errorf("publisher: SpoolDir: %w", err)
		}
		with.Spool = p.spool
	}
	p.out = sendqueue.New(with)
	p.dialer = newDialer(o, p.out, p.spool, backoff)
	if p.spool != nil {
		p.dialer.begin()
	}
	return p, nil
}

// Connect blocks until there is a session or ctx ends. It returns immediately if the broker refuses
// the credentials ([broker.ErrDenied]). The Publisher still keeps reconnecting and publications keep
// waiting, because the credentials may be corrected.
func (p *Publisher) Connect(ctx context.Context) error {
	if err := p.dialer.await(ctx); err != nil {
		return fmt.Errorf("publisher: %w", err)
	}
	return nil
}

// Publish publishes m and waits until the broker has confirmed it or it is stored in the spool. It
// retries after lost connections and refusals until ctx ends. The error is an [*Error] that wraps one
// of:
//   - [broker.ErrUnroutable], [broker.ErrForbidden] or [broker.ErrInvalid]: retrying does not help;
//   - [broker.ErrUnknown] and ctx's error (or [ErrClosed]): the message may have arrived. That includes
//     a refusal by RabbitMQ, or through an exchange of the application;
//   - ctx's error (or [ErrClosed], [ErrBlocked]) without broker.ErrUnknown: the message has not
//     arrived. The error also wraps the cause, such as [broker.ErrRefused] or
//     [broker.ErrUnreachable].
//
// Do not modify the headers or the body of m until Publish returns.
func (p *Publisher) Publish(ctx context.Context, m *broker.Publication) error {
	r, err := p.Async(ctx, m)
	if err != nil {
		return err
	}
	_, err = r.Result()
	return err
}

// Async queues m for publishing, and blocks only while the window is full. If it returns an error,
// which is an [*Error], nothing was published. Otherwise the Receipt later provides the result that
// Publish would return. ctx applies to the publication until that result is available. Do not modify
// the headers or the body of m until then.
func (p *Publisher) Async(ctx context.Context, m *broker.Publication) (*Receipt, error) {
	p.dialer.begin() //nolint:contextcheck // a session outlasts the call that needs it first
	with := *m
	if with.MessageID == "" {
		with.MessageID = uuid.NewString()
	}
	r := &Receipt{id: with.MessageID, done: make(chan struct{})}
	if err := p.out.Put(ctx, sendqueue.Batch{
		Publications: []*broker.Publication{&with},
		Done:         func(a sendqueue.Result) { p.complete(r, a) },
	}); err != nil {
		return nil, &Error{MessageID: r.id, Err: err}
	}
	return r, nil
}

// complete stores the result of a publication in its Receipt and wakes the waiting caller.
func (p *Publisher) complete(r *Receipt, a sendqueue.Result) {
	switch {
	case errors.Is(a.Err, refusal.ErrInconclusive) && !errors.Is(a.Err, broker.ErrUnknown):
		r.err = &Error{MessageID: r.id, Tries: a.Tries, Err: maybeQueuedError{a.Err}}
	case a.Err != nil:
		r.err = &Error{MessageID: r.id, Tries: a.Tries, Err: a.Err}
	case a.Release != nil:
		a.Release(true)
		r.outcome = Spooled
	default:
		r.outcome = Confirmed
	}
	p.counts.note(r.outcome, a.Err)
	close(r.done)
}

// Blocked reports why and since when the broker has blocked publishers. since is zero if they are not
// blocked. Blocked itself never blocks.
func (p *Publisher) Blocked() (reason string, since time.Time) { return p.out.Blocked() }

// Close stops accepting publications, waits for the pending ones, and closes the session and the
// spool. If ctx ends first, the remaining publications are spooled if there is a spool. Otherwise
// they fail with [ErrClosed], and also with [broker.ErrUnknown] if they may have arrived, and Close
// returns an error with their number. Every publication has its result when Close returns.
func (p *Publisher) Close(ctx context.Context) error {
	late := p.out.Close(ctx)
	p.closeOnce.Do(func() {
		if late > 0 {
			p.closeErr = fmt.Errorf("publisher: close: %d publications were not accepted in time", late)
		}
		p.dialer.close(ctx)
		if p.spool != nil {
			p.closeErr = errors.Join(p.closeErr, p.spool.Close())
		}
	})
	return p.closeErr
}
