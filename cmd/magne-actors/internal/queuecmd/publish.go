package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/admin/topology"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// publishFlags are the flags of publish.
type publishFlags struct {
	file, url, queue, codec, from string
	exchange                      string
	where                         *connect.BrokerFlags
	spool, flush                  bool
	spoolDir                      string
	n, priority                   int
	timeout                       time.Duration
	due                           dueFlags
	wait                          waitFlag
}

func NewPublishCmd(e *term.Env) *cobra.Command {
	f := publishFlags{codec: "json"}
	cmd := &cobra.Command{
		Use:   "publish TASK [ARG...]",
		Short: "Publish tasks and wait for the broker's confirms",
		Long: "publish sends a task to the queue of the pool that knows it, or of the only one, if its tasks are those of\n" +
			"a worker program. Each ARG is JSON; what is not JSON is a string. With --url instead of -c it sends to --queue, without any configuration.\n\n" +
			"Every message is mandatory and confirmed: the exit status is 0 only when the broker has put all\n" +
			"of them in a queue, 1 when some are unroutable, 75 when some were refused or their fate is unknown,\n" +
			"or when the broker takes no more: it blocks publishers while its memory or disk is full, 3 when it\n" +
			"cannot be reached.\n\n" +
			"With --spool, what the broker does not take goes into the spool and counts as accepted: it is safe on\n" +
			"the disk, and `magne-actors run` with the same broker.spool.dir, or publish --flush, publishes it later.\n\n" +
			"With --in or --at the tasks wait on the broker until they are due, at most a year, and are late rather\n" +
			"than early; `magne-actors delayed` shows them. What is due already is published at once.\n\n" + waitHelp,
		Example: "  magne-actors publish --wait=1m measure '\"cat.png\"'\n" +
			"  magne-actors publish resize '\"cat.png\"' 640 480\n" +
			"  magne-actors publish -n 10000 magne_latency_bench\n" +
			"  magne-actors publish --in 10m resize '\"cat.png\"' 640 480\n" +
			"  magne-actors publish --at 2026-12-01T08:00Z resize '\"cat.png\"' 640 480\n" +
			"  magne-actors publish --url amqp://mq/ --queue resize --from args.jsonl resize",
		Args: func(cmd *cobra.Command, args []string) error {
			if f.flush {
				return term.NoArgs(cmd, args)
			}
			return cobra.MinimumNArgs(1)(cmd, args)
		},
	}
	file := connect.AddConfigFlag(cmd)
	f.where = connect.Beside(cmd)
	f.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f.file, f.where.File = *file, *file
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		if f.flush {
			return flushSpool(ctx, e, &spoolFlags{file: f.file, url: f.url, dir: f.spoolDir, timeout: f.timeout})
		}
		return publish(ctx, e, &f, args[0], args[1:])
	}
	return cmd
}

func (f *publishFlags) add(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolVar(&f.spool, "spool", false, "put what the broker does not take into the spool, for later")
	fs.BoolVar(&f.flush, "flush", false, "publish what is in the spool, and nothing else; as spool flush does")
	addSpoolDir(cmd, &f.spoolDir)
	fs.StringVar(&f.url, "url", "", "`url` of the broker, instead of a configuration")
	fs.StringVar(&f.queue, "queue", "", "queue to publish to (default: that of the pool that knows TASK)")
	fs.StringVar(&f.exchange, "exchange", "", "`exchange` to publish to with the queue's name as routing key, such as "+topology.EntryExchange+"\n(default: the queue's own, or the default exchange)")
	fs.StringVar(&f.codec, "codec", f.codec, "with --url, the body format: "+strings.Join(codec.Names(), "|"))
	fs.StringVar(&f.from, "from", "", "`file` with a JSON array of arguments on each line, one task each; - for stdin")
	fs.IntVarP(&f.n, "number", "n", 1, "how many messages to publish, all with this task")
	fs.IntVar(&f.priority, "priority", 0, "the higher it is, the sooner the task begins; up to the priorities of the pool")
	addIdleTimeout(cmd, &f.timeout)
	term.Exclusive(cmd, "url", "config")
	term.Exclusive(cmd, "from", "number")
	f.due.add(cmd)
	f.wait.add(cmd)
	term.Exclusive(cmd, "spool", "flush")
	term.Exclusive(cmd, "spool", "in")
	term.Exclusive(cmd, "spool", "at")
	term.Complete(cmd, "codec", codec.Names())
}

// target is where and how to publish.
type target struct {
	file    *config.File // nil with --url
	dialer  broker.Dialer
	queue   broker.Queue
	codec   task.Codec
	maxBody int // of the pool; 0 where that is not known
	timeout time.Duration
	spool   *spool.Spool  // nil without --spool
	due     *time.Time    // nil: at once
	in      time.Duration // what --in has said

	priority uint8
}

// setPriority refuses a priority that the queue is known not to have.
func (t *target) setPriority(n int) error {
	if n < 0 || n > math.MaxUint8 {
		return exit.UsageError(fmt.Errorf("--priority %d", n), "--priority takes a number from 0 to 255")
	}
	known := t.file != nil && (t.queue.Declare != broker.DeclarePassive || t.queue.MaxPriority() > 0)
	if err := t.queue.CheckPriority(n); known && err != nil {
		return exit.UsageError(err, "the key priorities of its pool says which it has")
	}
	t.priority = uint8(n)
	return nil
}

// targetOf finds the broker, the queue and the body format for a task.
func targetOf(ctx context.Context, e *term.Env, f *publishFlags, name string) (*target, error) {
	if f.url != "" {
		if !connect.PlausibleURL(f.url) {
			return nil, connect.BadURL()
		}
		c, err := codec.ByName(f.codec)
		if err != nil {
			return nil, exit.UsageError(err, "--codec says the body format")
		}
		if f.queue == "" && f.codec == "magne" {
			f.queue = codec.MagneQueueName(name)
		}
		if f.queue == "" {
			return nil, exit.UsageError(errors.New("no queue"), "--url needs --queue")
		}
		q := broker.Queue{Name: f.queue, Durable: true}
		if f.codec == "magne" {
			q = amqp.MagneQueue(f.queue)
		}
		return &target{dialer: publishing(amqp.Dialer{URL: f.url}), queue: q, codec: c, timeout: f.timeout}, nil
	}
	at, err := connect.BrokerOf(ctx, e, f.where)
	if err != nil {
		return nil, err
	}
	file := at.File
	pool, err := choosePool(file, f.queue, name)
	if err != nil {
		return nil, err
	}
	c, err := codec.ByName(pool.Codec)
	if err != nil {
		return nil, err
	}
	return &target{file: file, dialer: publishing(at.Dialer), queue: pool.BrokerQueue(), codec: c, maxBody: pool.MaxBody, timeout: f.timeout}, nil
}

// choosePool finds the pool of a queue, or else the one that knows the task.
func choosePool(f *config.File, queue, name string) (*config.Pool, error) {
	var found []*config.Pool
	for i := range f.Pools {
		p := &f.Pools[i]
		if _, knows := p.Tasks[name]; queue == p.Queue || queue == "" && knows {
			found = append(found, p)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, exit.UsageError(fmt.Errorf("several pools know the task %q", name), "--queue says which one")
	case queue != "":
		return nil, exit.UsageError(fmt.Errorf("no pool has the queue %q", queue), "--url and --queue publish to any queue")
	}
	return byProgram(f, name)
}

// byProgram finds the pool of a task that no pool names. Which tasks a worker
// program knows is its own affair, so that only a pool that is alone can be meant.
func byProgram(f *config.File, name string) (*config.Pool, error) {
	var queues []string
	var found *config.Pool
	others := 0
	for i := range f.Pools {
		if p := &f.Pools[i]; p.Process != nil {
			queues, found = append(queues, p.Queue), p
		} else if len(p.Tasks) > 0 {
			others++ // a pool without tasks only hands on what is delayed
		}
	}
	err := fmt.Errorf("no pool knows the task %q", name)
	switch {
	case len(queues) == 0:
		if near := f.TaskLike(name); near != "" {
			return nil, exit.UsageError(err, "did you mean %q? --queue publishes it all the same", near)
		}
		return nil, exit.UsageError(err, "--queue publishes it all the same")
	case len(queues)+others > 1:
		return nil, exit.UsageError(err, "if it is one of a worker program, --queue says of which pool: %s", strings.Join(queues, ", "))
	}
	return found, nil
}

// published is what publish prints with -o json.
type published struct {
	Queue      string  `json:"queue"`
	Confirmed  int     `json:"confirmed"`
	Unroutable int     `json:"unroutable"`
	Refused    int     `json:"refused"`
	Unknown    int     `json:"unknown"`           // sent, but no answer came
	Spooled    int     `json:"spooled,omitempty"` // with --spool: safe on the disk, not with the broker yet
	Seconds    float64 `json:"seconds"`

	Due *time.Time `json:"due,omitempty"` // with --in and --at
}

func publish(ctx context.Context, e *term.Env, f *publishFlags, name string, args []string) error {
	if f.n < 1 {
		return exit.UsageError(fmt.Errorf("-n %d", f.n), "-n takes a number from 1 up")
	}
	if err := f.wait.check(name); err != nil {
		return err
	}
	begin := time.Now()
	due, err := f.due.read(begin)
	if err != nil {
		return err
	}
	t, err := targetOf(ctx, e, f, name)
	if err != nil {
		return err
	}
	if err := t.setPriority(f.priority); err != nil {
		return err
	}
	t.queue.Exchange = cmp.Or(f.exchange, t.queue.Exchange)
	if t.due = due; due != nil && f.due.in != "" {
		t.in = due.Sub(begin)
	}
	messages, total, closeSource, err := t.messages(ctx, e, f, name, args)
	if err != nil {
		return err
	}
	defer closeSource()
	if f.wait.on {
		return t.call(ctx, e, f, messages)
	}
	session, err := t.open(ctx, e, f)
	if err != nil {
		return err
	}
	if err := t.prepare(ctx, session); err != nil {
		_ = session.Close(ctx) // nothing was published
		return err
	}
	stop := watchBlocks(session, e.Stderr, t.timeout)
	out, err := t.run(ctx, session, interruptible(ctx, messages), newTally(e.Stderr, total))
	stop(err == nil)
	if t.spool != nil {
		err = errors.Join(err, t.spool.Close())
	}
	text := fmt.Sprintf("%d published to queue %s%s, confirmed in %.2f s (%.0f/s)\n",
		out.Confirmed, out.Queue, t.dueText(), out.Seconds, float64(out.Confirmed)/out.Seconds)
	if out.Spooled > 0 {
		text += fmt.Sprintf("%d accepted into the spool: %s\n", out.Spooled, f.whoFlushes(t.file))
	}
	return errors.Join(e.Print(out, text), err)
}

// publishWindow is how many messages may be unanswered: as many as a session takes.
const publishWindow = 1000

// run publishes the messages, waits for the answers and closes the session; without one
// the messages go into the spool.
func (t *target) run(ctx context.Context, session broker.Session, messages iter.Seq2[*task.Raw, error], tally *tally) (published, error) {
	begin, lasting := time.Now(), context.WithoutCancel(ctx)
	o := sendqueue.Options{Window: publishWindow, Once: true, StallTimeout: t.timeout}
	if t.spool != nil {
		o.Spool, o.SpoolAfter = t.spool, t.timeout-t.timeout/10
	}
	out := sendqueue.New(o)
	if session != nil {
		out.Use(session)
	}
	stop := context.AfterFunc(ctx, func() { out.Close(lasting) })
	defer stop()
	err := t.send(ctx, out, messages, tally)
	out.Close(lasting)
	counts, first, unsent := tally.end()
	if errors.Is(unsent, sendqueue.ErrClosed) {
		unsent = ctx.Err() // which has closed it
	}
	closing, cancel := context.WithTimeout(lasting, t.timeout)
	defer cancel()
	if tally.stalled != "" {
		unsent = t.stalled(tally.stalled)
		cancel() // Close would wait for the same
	}
	if session != nil {
		_ = session.Close(closing) // every confirm that matters is in
	}
	counts.Queue, counts.Seconds, counts.Due = t.queue.Name, time.Since(begin).Seconds(), t.due
	return counts, counts.failure(cmp.Or(unsent, err), first)
}

// errStalled: the broker has accepted or confirmed nothing for the whole --idle-timeout.
var errStalled = errors.New("the broker blocks publishers (memory or disk alarm?), or the queue has no leader (nodes down?)")

func (t *target) stalled(what string) error {
	return fmt.Errorf("%w: nothing was %s for %v", errStalled, what, t.timeout)
}

// send publishes the messages; what becomes of each goes to the tally.
func (t *target) send(ctx context.Context, out *sendqueue.Queue, messages iter.Seq2[*task.Raw, error], tally *tally) error {
	for raw, err := range messages {
		if err != nil {
			return err
		}
		p := t.publication(raw)
		// What is refused goes into the spool, if there is one, without another try.
		err = out.Put(context.WithoutCancel(ctx), sendqueue.Batch{Publications: []*broker.Publication{p}, Refused: 1, Done: tally.answer})
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		if tally.failed() {
			return nil
		}
	}
	return nil
}

func (t *target) publication(raw *task.Raw) *broker.Publication {
	p := &broker.Publication{Exchange: t.queue.Exchange, RoutingKey: t.queue.Name, Body: raw.Body}
	p.ContentType, p.Headers, p.Type, p.MessageID = raw.ContentType, raw.Headers, raw.Type, raw.MessageID
	p.Persistent, p.AppID, p.Timestamp = t.queue.Durable, "magne-actors", time.Now().Truncate(time.Second)
	p.Priority = t.priority
	t.delay(p)
	return p
}
