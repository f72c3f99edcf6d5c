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

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Defaults of Options.
const (
	DefaultWindow     = 1000 // that of broker/amqp
	DefaultMinBackoff = 100 * time.Millisecond
	DefaultMaxBackoff = 30 * time.Second
	DefaultSpoolAfter = 2 * time.Second
)

// resetAfter is how long a session lives after which the next one is dialled as after
// the first loss. It is that of the runtime.
const resetAfter = 2 * time.Second

// Options configures a Publisher. Dialer is needed.
type Options struct {
	// Dialer connects, to one broker or to several of which one is as good as another,
	// such as amqp.Dialer with OneConnection.
	Dialer broker.Dialer
	// Declare are queues that are declared on each new session, before anything is
	// published: so that messages arrive although no worker was ever there, as
	// amqp.QuorumQueue("orders") does for the workers' default. A queue that cannot be
	// declared is logged, and published to all the same.
	Declare []broker.Queue
	// Window is how many publications may be unanswered at once; Publish and Async wait
	// for room. It should not be larger than the confirm window of the sessions
	// (amqp.Dialer.PublishWindow, 1000 as this). Default: 1000.
	Window int
	// MinBackoff and MaxBackoff are the shortest and the longest wait before another
	// attempt to connect, and before a refused message is published again. It doubles
	// from one to the other, and each is moved by up to a half to either side.
	// Defaults: 100 ms, 30 s.
	MinBackoff, MaxBackoff time.Duration
	// FailBlocked has what is not sent yet answered with ErrBlocked at once while the
	// broker blocks publishers, with a spool, too. Otherwise it waits: that is the back
	// pressure.
	FailBlocked bool
	// Codec makes the bodies of tasks. Default: codec.JSON.
	Codec task.Codec
	// AppID is the app-id of tasks. Default: magne-actors.
	AppID string
	// SpoolDir, when not empty, is a directory for what the broker does not take, see
	// the package comment. It is made when it is missing.
	SpoolDir string
	// SpoolMaxBytes bounds all files of SpoolDir together. Default: 256 MiB.
	SpoolMaxBytes int64
	// SpoolAfter is how long the broker may be away, or block publishers, before what is
	// published goes into the spool. Default: 2 s.
	SpoolAfter time.Duration
	// Logger gets lost sessions and failed attempts to connect. Default: none.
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
	check(o.Dialer != nil, "Dialer is needed, such as amqp.Dialer")
	check(o.Window > 0, "Window must be positive")
	check(o.MinBackoff > 0 && o.MaxBackoff >= o.MinBackoff, "want 0 < MinBackoff <= MaxBackoff")
	check(o.SpoolAfter >= 0, "SpoolAfter must not be negative")
	check(o.SpoolDir != "" || o.SpoolMaxBytes == 0, "SpoolMaxBytes without SpoolDir is no spool")
	return errors.Join(errs...)
}

var (
	// ErrBlocked: the broker blocks publishers, in an alarm about memory or disk, and
	// Options.FailBlocked says not to wait for its end; or the wait was too long.
	ErrBlocked = errors.New("the broker blocks publishers")
	// ErrClosed: the Publisher was closed.
	ErrClosed = errors.New("publisher closed")
)

// Publisher publishes, over as many sessions as it takes. All methods are safe for
// concurrent use.
type Publisher struct {
	o      Options
	out    *sendqueue.Outbox
	spool  *spool.Spool // nil: none
	dialer *dialer
	counts counts

	closeOnce sync.Once
	closeErr  error
}

// New returns a Publisher, which connects when it is first needed, or at once with a
// spool, in which something may wait. Close it.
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
	p := &Publisher{o: o}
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

// Connect blocks until there is a session or ctx ends. It returns at once when the
// broker has refused the credentials ([broker.ErrDenied]): another attempt would not
// help; publications wait for one all the same, as the credentials may be mended.
func (p *Publisher) Connect(ctx context.Context) error {
	if err := p.dialer.await(ctx); err != nil {
		return fmt.Errorf("publisher: %w", err)
	}
	return nil
}

// Publish publishes m and waits until it is accepted: confirmed by the broker, or safe
// in the spool. It waits for as long as ctx allows, over lost connections and refusals.
// The error is an [*Error]; it wraps
//   - [broker.ErrUnroutable], [broker.ErrForbidden] or [broker.ErrInvalid]: publishing
//     the same again cannot help;
//   - [broker.ErrUnknown] and ctx's error (or [ErrClosed]): it may have arrived;
//   - ctx's error (or [ErrClosed], [ErrBlocked]) without broker.ErrUnknown: it has not.
//     It wraps what was in the way, too, such as [broker.ErrRefused] or
//     [broker.ErrUnreachable].
//
// The headers and the body of m must not be changed before it returns.
func (p *Publisher) Publish(ctx context.Context, m *broker.Publication) error {
	r, err := p.Async(ctx, m)
	if err != nil {
		return err
	}
	_, err = r.Result()
	return err
}

// Async hands m over, and blocks only while the window is full. The error, an [*Error],
// says that m was not accepted, and nothing was published; otherwise the receipt gets
// the answer that Publish would return. ctx is that of the publication, until there is
// an answer. The headers and the body of m must not be changed until then.
func (p *Publisher) Async(ctx context.Context, m *broker.Publication) (*Receipt, error) {
	p.dialer.begin() //nolint:contextcheck // a session outlasts the call that needs it first
	with := *m
	if with.MessageID == "" {
		with.MessageID = uuid.NewString()
	}
	r := &Receipt{id: with.MessageID, done: make(chan struct{})}
	if err := p.out.Put(ctx, sendqueue.Batch{
		Publications: []*broker.Publication{&with},
		Done:         func(a sendqueue.Answer) { p.answer(r, a) },
	}); err != nil {
		return nil, &Error{MessageID: r.id, Err: err}
	}
	return r, nil
}

// answer tells the caller.
func (p *Publisher) answer(r *Receipt, a sendqueue.Answer) {
	switch {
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

// Blocked returns since when, and in its own words why, the broker takes no
// publications, or the zero time when it does. It does not block.
func (p *Publisher) Blocked() (reason string, since time.Time) { return p.out.Blocked() }

// Close takes nothing new, waits until all that was taken is answered, and closes the
// session and the spool. When ctx ends first, the rest goes into the spool, if there is
// one, and is answered otherwise: with [ErrClosed], and [broker.ErrUnknown] where it may
// have arrived. Then Close returns an error that says how many. Nothing is unanswered
// when it returns.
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
