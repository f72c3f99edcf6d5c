package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/bench/internal/tally"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/store"
)

const (
	senders    = 1000 // goroutines that send or call concurrently
	chainSteps = 3
	priorities = 5
	tenants    = 1000
)

// args holds the arguments of a job. They are the same with every feature.
type args struct {
	Index  int    `json:"index"`
	Tenant int    `json:"tenant"`
	Text   string `json:"text"`
}

// batch describes consecutive jobs, one for each entry of Seconds. Only the compared jobs sleep.
type batch struct {
	First   int
	Seconds []float64
	Text    string
	Timed   string
}

type program struct {
	feature string
	job     magne.Job[args]
	call    magne.Func[args, int]
	tally   *tally.Tally
	events  *publisher.Publisher
}

func main() {
	exitOn(run(context.Background(), os.Args[1:]))
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "features:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, words []string) (err error) {
	if len(words) < 2 {
		return errors.New("usage: features NAME feed|work CONCURRENCY")
	}
	queue := os.Getenv("BENCH_QUEUE")
	p := &program{feature: words[0], job: magne.Job[args]{Name: "chore", Queue: queue}, call: magne.Func[args, int]{Name: "chore", Queue: queue}}
	if p.feature == "priorities" {
		p.job.Priorities = priorities
	}
	if p.tally, err = tally.Open(os.Getenv("BENCH_TALLY")); err != nil {
		return err
	}
	o := magne.Options{URL: os.Getenv("BENCH_URL")}
	if words[1] == "feed" {
		return p.feed(ctx, o)
	}
	if o.Concurrency, err = strconv.Atoi(words[len(words)-1]); err != nil {
		return err
	}
	return p.work(ctx, o)
}

// work runs jobs until the process gets SIGTERM or the runtime fails.
func (p *program) work(ctx context.Context, o magne.Options) error {
	if err := p.configure(ctx, &o); err != nil {
		return err
	}
	role := p.job.Do(func(_ context.Context, a args) error {
		p.tally.Do(tally.Args{Index: a.Index})
		return nil
	})
	if p.feature == "calls" { // the caller records the time when it has the reply
		role = p.call.Do(func(_ context.Context, a args) (int, error) { return a.Index, nil })
	}
	if p.compared() {
		role = p.comparedJob().Do(func(_ context.Context, a tally.Args) error {
			p.tally.Do(a)
			return nil
		})
	}
	m, err := magne.Start(ctx, o, role)
	if err != nil {
		return err
	}
	stopped, cancel := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer cancel()
	select {
	case <-m.Done():
	case <-stopped.Done():
	}
	return m.Stop(ctx)
}

// configure turns the feature on in a worker.
func (p *program) configure(ctx context.Context, o *magne.Options) error {
	switch p.feature {
	case "events":
		o.Configure = func(o *actors.Options) { o.Pools[0].Events.Task = p.job.Name }
	case "fair":
		o.Configure = func(o *actors.Options) { o.Pools[0].Fair = "kwarg:tenant" }
	case "throttle":
		// The name is new in each run, because the permits of the previous, killed worker are not free yet.
		o.Configure = func(o *actors.Options) {
			o.Throttles = map[string]actors.Throttle{p.job.Queue: {Rate: 1_000_000}}
			o.Pools[0].Throttle = p.job.Queue
		}
	case "tracing":
		exporter, err := otlptracehttp.New(ctx)
		if err != nil {
			return err
		}
		// By default, the SDK drops spans when the exporter is too slow, which would hide their cost.
		o.TracerProvider = sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter, sdktrace.WithBlocking()))
	case "store":
		db, err := database.Open(os.Getenv("BENCH_STORE"), database.Options{})
		if err == nil {
			o.Store, err = store.Open(ctx, db, store.Options{})
		}
		return err
	}
	return nil
}

// feed sends the batches that it reads from stdin.
func (p *program) feed(ctx context.Context, o magne.Options) error {
	if p.feature == "tracing" { // give each job a sampled trace context, but export only the worker's spans
		o.TracerProvider = sdktrace.NewTracerProvider()
	}
	m, err := magne.Start(ctx, o, p.job)
	if err != nil {
		return err
	}
	if p.feature == "events" {
		if p.events, err = publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: o.URL}}); err != nil {
			return err
		}
	}
	for in := json.NewDecoder(os.Stdin); ; {
		var b batch
		if err := in.Decode(&b); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		// Goroutines: one for each batch, until it is sent.
		if p.compared() {
			go func() { exitOn(p.sendCompared(ctx, m, &b)) }()
		} else {
			go p.sendBatch(ctx, m, &b)
		}
	}
}

func (p *program) sendBatch(ctx context.Context, m *magne.Runtime, b *batch) {
	var sending sync.WaitGroup
	var taken atomic.Int64
	for range senders {
		// Goroutines: each sends one job at a time until the batch is sent.
		sending.Go(func() {
			for i := int(taken.Add(1) - 1); i < len(b.Seconds); i = int(taken.Add(1) - 1) {
				exitOn(p.send(ctx, m, b, i))
			}
		})
	}
	sending.Wait()
	fmt.Println("accepted")
}

// send sends job i of the batch. With chains, a job is either the first step of a chain or has been
// sent as a later one.
func (p *program) send(ctx context.Context, m *magne.Runtime, b *batch, i int) (err error) {
	argsOf := func(i int) args { return args{b.First + i, i % tenants, b.Text} }
	switch p.feature {
	case "calls":
		var index int
		if index, err = p.call.Call(ctx, m, argsOf(i)); err == nil {
			p.tally.Do(tally.Args{Index: index})
		}
	case "chains":
		if i%chainSteps != 0 {
			return nil
		}
		chain := p.job.With(argsOf(i))
		for step := i + 1; step < min(i+chainSteps, len(b.Seconds)); step++ {
			chain = magne.Then(chain, p.job.With(argsOf(step)))
		}
		_, err = chain.Send(ctx, m)
	case "events":
		err = p.sendEvent(ctx, argsOf(i))
	case "priorities":
		_, err = p.job.Send(ctx, m, argsOf(i), magne.Priority(uint8(i%(priorities+1))))
	default:
		_, err = p.job.Send(ctx, m, argsOf(i))
	}
	return err
}
