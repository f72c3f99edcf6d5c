package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
)

// subcommands returns all scenarios.
func subcommands() []subcommand {
	return []subcommand{
		{compareArg, "the same work on magne-actors, Celery, Dramatiq, BullMQ, asynq, River and the bare clients", runCompare},
		{reportArg, "writes what compare has measured into README.md, docs/benchmarks.md and bench/results", runReport},
		{noopArg, "the runtime's overhead for a message, compared with an amqp091-go loop that does not decode it", runNoop},
		{brokersArg, "the embedded broker compared with RabbitMQ: publish and consume rates, memory, startup time", runBrokers},
		{delayArg, "RabbitMQ's CPU time per delayed message: our delay queues compared with Celery's and NServiceBus's", runDelay},
		{fleetArg, "what a throttled task costs a fleet with one schedule and with thousands", runFleet},
		{backlogArg, "a backlog of limited jobs: the wait of other tasks, CPU time, memory, a raised limit, many keys, many schedules", runBacklog},
		{prefetchArg, "the rate of events with the fixed prefetch of declare: existing, compared with the adaptive one", runPrefetch},
		{backupArg, "a backup of a busy instance: its duration and memory, and how much longer sends wait", runBackup},
		{sendsArg, "the time of a send and of a batch, with and without ids, compared with other checkouts", runSends},
		{batchesArg, "jobs that share calls of a model or inserts into PostgreSQL, compared with a call for each job", runBatches},
		{stopArg, "the shutdown time of an instance with idle Python workers", runStop},
	}
}

type subcommand struct {
	name, about string
	run         func(ctx context.Context, args []string, stdout, stderr io.Writer) int
}

// commonOptions holds the flags that the subcommands share.
type commonOptions struct {
	runs   int
	output string
}

// parse parses a subcommand's flags. The function more defines its extra flags, and valid checks them
// after the common flags have been checked.
func (o *commonOptions) parse(scenario string, args []string, w io.Writer, more func(*flag.FlagSet), valid func() error) error {
	fs := flag.NewFlagSet("bench "+scenario, flag.ContinueOnError)
	fs.SetOutput(w)
	fs.IntVar(&o.runs, "runs", cmp.Or(o.runs, 3), "how often to measure each system")
	fs.StringVar(&o.output, "o", "text", "text or json (one object a line)")
	more(fs)
	if err := fs.Parse(args); err != nil {
		return err
	}
	switch {
	case fs.NArg() > 0:
		return fmt.Errorf("unexpected argument %q", fs.Arg(0))
	case o.runs < 1:
		return fmt.Errorf("-runs %d: want at least 1", o.runs)
	case o.output != "text" && o.output != "json":
		return fmt.Errorf("-o %q: want text or json", o.output)
	}
	return valid()
}

// usageStatus prints a command-line error and returns the exit status. A request for help is not an
// error.
func usageStatus(err error, stderr io.Writer) int {
	if errors.Is(err, flag.ErrHelp) {
		return exitOK
	}
	fmt.Fprintf(stderr, "bench: %v\n", err)
	return exitUsage
}

// show measures, prints the rows and returns the exit status.
func show[R any](o *commonOptions, stdout, stderr io.Writer, measure func(*progress) ([]R, error), table func(io.Writer, []R) error) int {
	p := &progress{out: stderr, terminal: isTerminal(stderr)}
	rows, err := measure(p)
	p.clear()
	if err == nil {
		err = print(rows, o.output, table, stdout, stderr)
	}
	return status(err, stderr)
}
