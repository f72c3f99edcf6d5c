package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
)

// sendArg is the scenario that compares sending a job with a confirmed publish.
const sendArg = "send"

// sendRow holds the results of one client.
type sendRow struct {
	System   string    `json:"system"`
	Scenario string    `json:"scenario"`
	N        int       `json:"n"`
	Micros   float64   `json:"us_per_send"`     // median over all sends
	Share    float64   `json:"to_amqp091"`      // median of Shares
	Shares   []float64 `json:"to_amqp091_runs"` // time relative to amqp091-go in each run; the clients alternate, so background load affects both
	Broker   string    `json:"broker"`
}

func runSend(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, n := new(commonOptions), 0
	err := o.parse(sendArg, args, stderr, func(fs *flag.FlagSet) {
		fs.IntVar(&n, "n", 3000, "how many `jobs` each client sends in a run, one after the other")
	}, func() error {
		if n < 1 {
			return errors.New("-n must be at least 1")
		}
		return nil
	})
	if err != nil {
		return usageStatus(err, stderr)
	}
	return show(o, stdout, stderr, func(p *progress) ([]sendRow, error) { return compareSends(ctx, o, n, p) }, sendTable)
}

var sentJob = magne.Job[[]int]{Name: "noop", Queue: "bench"}

func compareSends(ctx context.Context, o *commonOptions, n int, p *progress) (rows []sendRow, err error) {
	fixture, err := newFixture(ctx, "")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, fixture.close()) }()
	m, err := magne.Start(ctx, magne.Options{URL: fixture.url, Logger: slog.New(slog.DiscardHandler)}, sentJob) // declares the queue
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Stop(ctx)) }()
	conn, err := amqp091.Dial(fixture.url)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		return nil, err
	}
	clients := []func() error{
		func() error { return publishConfirmed(ctx, ch) },
		func() error { _, err := sentJob.Send(ctx, m, []int{1}); return err },
	}
	rows = []sendRow{{System: "amqp091-go"}, {System: "magne.Job.Send"}}
	all := make([][]float64, len(clients))
	for run := range o.runs {
		p.startPhase("%s: run %d of %d", sendArg, run+1, o.runs)
		took, err := takeTurns(clients, n)
		if err != nil {
			return nil, err
		}
		for i := range rows {
			rows[i].Shares = append(rows[i].Shares, middle(took[i])/middle(took[0]))
			all[i] = append(all[i], took[i]...)
		}
	}
	for i := range rows {
		r := &rows[i]
		r.Scenario, r.N, r.Broker, r.Micros, r.Share = sendArg, n, fixture.version(), middle(all[i]), middle(r.Shares)
	}
	return rows, nil
}

// publishConfirmed is the baseline for sending a job: a persistent, mandatory publish that waits for
// its confirm.
func publishConfirmed(ctx context.Context, ch *amqp091.Channel) error {
	c, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", sentJob.Queue, true, false, amqp091.Publishing{
		DeliveryMode: amqp091.Persistent, ContentType: "application/json", Body: []byte(`{"task":"noop","args":[1]}`),
	})
	if err != nil {
		return err
	}
	if ok, err := c.WaitContext(ctx); err != nil || !ok {
		return errors.Join(err, errors.New("the broker did not confirm the message"))
	}
	return nil
}

// takeTurns calls the clients in turn, n times each, and returns the duration of every call in
// microseconds.
func takeTurns(clients []func() error, n int) ([][]float64, error) {
	took := make([][]float64, len(clients))
	for range n {
		for i, send := range clients {
			begin := time.Now()
			if err := send(); err != nil {
				return nil, err
			}
			took[i] = append(took[i], float64(time.Since(begin).Nanoseconds())/1000)
		}
	}
	return took, nil
}

func middle(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

func sendTable(w io.Writer, rows []sendRow) error {
	_, err := fmt.Fprintf(w, "%-16s %12s %14s\n", "client", "us/send", "to amqp091-go")
	for _, r := range rows {
		_, e := fmt.Fprintf(w, "%-16s %12.0f %14.2f\n", r.System, r.Micros, r.Share)
		err = errors.Join(err, e)
	}
	return err
}
