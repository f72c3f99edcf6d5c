package queuecmd

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// purge empties queues. It skips the search for deferred messages if a queue cannot have any.
func purge(ctx context.Context, q *connect.Broker, names []string) ([]messages.PurgeResult, error) {
	return clientOn(ctx, q).Purge(ctx, names, func(name string) bool {
		own := poolOfQueue(q, name)
		noneDeferred := own != nil && !mayDefer(q, own) || strings.HasPrefix(name, amqp.DeadQueue(""))
		return !noneDeferred
	})
}

// withoutStore reports whether the configuration is known and has no job store.
func withoutStore(q *connect.Broker) bool { return q.File != nil && !q.File.HasStore() }

// recordsByQueue returns messages.Options.KeepsRecords.
func recordsByQueue(q *connect.Broker) map[string]bool {
	if q.File == nil {
		return nil
	}
	keeps := map[string]bool{}
	for i := range q.File.Pools {
		p := &q.File.Pools[i]
		queue := p.BrokerQueue().Name
		keeps[queue] = keeps[queue] || p.Store
	}
	return keeps
}

func clientOn(ctx context.Context, q *connect.Broker) *messages.Client {
	return messages.On(ctx, q.Admin, messages.Options{
		Dialer: q.Dialer, WithoutStore: withoutStore(q), KeepsRecords: recordsByQueue(q),
		Warn: func(text string) { fmt.Fprintln(q.Env.Stderr, text) },
	})
}

// mayDefer reports whether a pool may defer jobs. The code of a worker program can declare limits that
// the file does not show.
func mayDefer(q *connect.Broker, p *config.Pool) bool {
	for name := range q.File.Throttles {
		if strings.HasPrefix(name, actors.TaskThrottle) {
			return true
		}
	}
	return p.Fair.By != "" || p.Mode == "process" || q.Flags.Library
}

func newQueuePurgeCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "purge QUEUE...",
		Short: "Delete the messages in queues",
		Long: "purge removes the messages that are ready, and those that a limit or fair queuing has deferred. It leaves\n" +
			"jobs that are sent while it runs, messages that a consumer holds, waiting retries and jobs sent for later;\n" +
			"`delayed cancel --queue` removes the last two, and `delayed cancel --task` the waiting jobs of only one task.\n" +
			"Pools with limits or records are paused meanwhile, if you may pause them, so that their prefetched jobs are removed too.\n" +
			"With a job store, an instance must be running, and the default timeout is 15 minutes.\n" +
			"Job records that wait for the removed messages become cancelled. After exit status 75, run it again to finish.\n" +
			"It cannot be undone: it asks first on a terminal, and elsewhere needs --yes.",
		Example: "  magne-actors queue purge magne.v1.dead.work\n  magne-actors queue purge --yes work -o json",
		Args:    cobra.MinimumNArgs(1),
	}
	f := connect.AddBrokerFlags(cmd, queueTimeout)
	yes := term.AddYesFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return changeQueues(e, cmd, f, *yes, "purge", args, purge)
	}
	return cmd
}

func newQueueDeleteCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete QUEUE...",
		Short: "Delete queues and their messages",
		Long: "delete removes queues, their messages and bindings, and their jobs that wait for a limit in the job store.\n" +
			"This cannot be undone: it asks first on a terminal, and elsewhere needs --yes.\n" +
			"RabbitMQ's quorum queues support neither --if-empty nor --if-unused. In a classic queue, both flags ignore the jobs\n" +
			"that a paused or stopping pool is running. In a quorum queue of the embedded broker, both count those jobs.",
		Example: "  magne-actors queue delete old\n  magne-actors queue delete --if-empty --if-unused --yes old",
		Args:    cobra.MinimumNArgs(1),
	}
	f := connect.AddBrokerFlags(cmd, queueTimeout)
	yes := term.AddYesFlag(cmd)
	ifEmpty := cmd.Flags().Bool("if-empty", false, "only a queue without ready messages or jobs in the job store")
	ifUnused := cmd.Flags().Bool("if-unused", false, "only a queue without consumers")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return changeQueues(e, cmd, f, *yes, "delete", args, func(ctx context.Context, q *connect.Broker, names []string) ([]messages.PurgeResult, error) {
			return clientOn(ctx, q).Delete(ctx, names, *ifUnused, *ifEmpty)
		})
	}
	return cmd
}

// changeQueues calls do for all queues, or else for each one as soon as the user has confirmed it. It stops at
// the first error, and still prints what was done.
func changeQueues(e *term.Env, cmd *cobra.Command, f *connect.BrokerFlags, yes bool, verb string, names []string,
	do func(context.Context, *connect.Broker, []string) ([]messages.PurgeResult, error),
) error {
	if !yes && !term.IsTerminal(e.Stdin) {
		return exit.UsageError(errors.New(verb+" needs confirmation, but there is no terminal"), "pass --yes to confirm")
	}
	together := 1
	if yes {
		together = len(names)
	}
	var failure error // WithBroker would blame its own timeout, which may have been replaced
	err := connect.WithBroker(e, cmd, f, func(ctx context.Context, q *connect.Broker) error {
		if !cmd.Flags().Changed("timeout") && clientOn(ctx, q).HasStore(ctx) {
			var stop func()
			ctx, stop = withLongTimeout(ctx)
			defer stop()
		}
		done := []messages.PurgeResult{}
		answers := bufio.NewReader(e.Stdin)
		var err error
		for group := range slices.Chunk(names, together) {
			if !yes {
				if err = askAbout(ctx, q, answers, verb, group[0]); err != nil {
					break
				}
			}
			var results []messages.PurgeResult // may be set together with an error if the work was partly done
			results, err = do(ctx, q, group)
			done = append(done, results...)
			if err != nil {
				break
			}
		}
		var text strings.Builder
		for _, c := range done {
			fmt.Fprintf(&text, "%sd queue %s: %s gone\n", verb, display.Printable(c.Name), display.Count(c.Messages, "message"))
			if c.Deferred > 0 {
				fmt.Fprintf(&text, "also removed %s that a limit or fair queuing had deferred\n", display.Count(c.Deferred, "message"))
			}
		}
		failure = explainRemoval(ctx, err)
		return e.Print(done, text.String())
	})
	return errors.Join(err, failure)
}

// withLongTimeout replaces the default timeout, which is too short to end very many records.
func withLongTimeout(ctx context.Context) (context.Context, func()) {
	ctx, stop := connect.Interruptible(context.WithoutCancel(ctx))
	ctx, cancel := context.WithTimeout(ctx, messages.MaxTimeout)
	return ctx, func() {
		cancel()
		stop()
	}
}

// askAbout shows the queue's message and consumer counts and asks for confirmation.
func askAbout(ctx context.Context, q *connect.Broker, answers *bufio.Reader, verb, name string) error {
	counts, err := clientOn(ctx, q).Counts(ctx, name)
	if err != nil {
		return err
	}
	if own := poolOfQueue(q, name); verb == "purge" && own != nil && mayDefer(q, own) {
		fmt.Fprintln(q.Env.Stderr, "Messages that a limit or fair queuing has deferred are removed too, and are not in this count.")
	} else if own != nil && own.Store {
		fmt.Fprintln(q.Env.Stderr, "Jobs that wait for a limit in the job store are removed too, and are not in this count.")
	}
	fmt.Fprintf(q.Env.Stderr, "%s queue %s with %s and %s? [y/N] ", verb, display.Printable(name),
		display.Count(counts.Ready, "message"), display.Count(counts.Consumers, "consumer"))
	return term.Agreed(ctx, answers)
}

func newQueueDeclareCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "declare QUEUE",
		Short: "Declare a queue",
		Long: "declare creates a queue, or checks that the existing one has the same properties. The queue of a pool in\n" +
			"the configuration is declared as run would, with its dead-letter queue, and takes none of the flags below.",
		Example: "  magne-actors queue declare mail --type quorum --arg x-delivery-limit=20\n" +
			"  magne-actors queue declare scratch --durable=false --arg x-max-length=1000",
		Args: term.Exactly("a queue"),
	}
	f := connect.AddBrokerFlags(cmd, queueTimeout)
	fs := cmd.Flags()
	kind := fs.String("type", "", "quorum|classic (default: the broker's)")
	durable := fs.Bool("durable", true, "survive a restart of the broker")
	autoDelete := fs.Bool("auto-delete", false, "delete it with its last consumer")
	given := fs.StringArray("arg", nil, "further argument `NAME=VALUE`; VALUE is parsed as JSON if possible, and is otherwise a string")
	term.Complete(cmd, "type", []string{"quorum", "classic"})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		arguments, err := queueArguments(*kind, *given)
		if err != nil {
			return exit.UsageError(err, "write --arg x-max-length=1000")
		}
		spec := amqp.QueueSpec{Name: args[0], Durable: *durable, AutoDelete: *autoDelete, Args: arguments}
		return connect.WithBroker(e, cmd, f, func(ctx context.Context, q *connect.Broker) error {
			declare := func() (amqp.Counts, error) { return q.Admin.Declare(ctx, spec) }
			if own := poolOfQueue(q, spec.Name); own != nil {
				if given := firstGiven(cmd, "type", "durable", "auto-delete", "arg"); given != "" {
					return exit.UsageError(fmt.Errorf("--%s: %s is the queue of a pool, so the configuration sets its properties", given, display.Printable(spec.Name)),
						"leave it out, or see pools.<pool>.declare")
				}
				declare = func() (amqp.Counts, error) {
					return declareLikeRun(ctx, q, new(q.WithPriorities(ctx, connect.DeclaredQueues(ctx, e, q.File))(own)))
				}
			}
			counts, err := declare()
			if err != nil {
				return connect.Refused(err)
			}
			out := connect.Queue{Name: counts.Name, Ready: &counts.Ready, Consumers: &counts.Consumers}
			return e.Print(out, fmt.Sprintf("declared queue %s: %s, %s\n", display.Printable(counts.Name),
				display.Count(counts.Ready, "message"), display.Count(counts.Consumers, "consumer")))
		})
	}
	return cmd
}

// poolOfQueue returns the configured pool that consumes the queue, or nil.
func poolOfQueue(q *connect.Broker, name string) *config.Pool {
	if q.File == nil {
		return nil
	}
	for i := range q.File.Pools {
		if p := &q.File.Pools[i]; p.BrokerQueue().Name == name {
			return p
		}
	}
	return nil
}

// firstGiven returns the first of the flags that the user has set, or "".
func firstGiven(cmd *cobra.Command, flags ...string) string {
	for _, name := range flags {
		if cmd.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

// declareLikeRun declares a pool's queue as the command run does, including its dead-letter queue.
func declareLikeRun(ctx context.Context, q *connect.Broker, own *broker.Queue) (amqp.Counts, error) {
	session, err := q.Dialer.Dial(ctx)
	if err != nil {
		return amqp.Counts{}, err
	}
	if err := errors.Join(session.Declare(ctx, *own), session.Close(ctx)); err != nil {
		return amqp.Counts{}, err
	}
	return q.Admin.Queue(ctx, own.Name)
}

// queueArguments reads --type and the --arg flags.
func queueArguments(kind string, given []string) (map[string]any, error) {
	args := map[string]any{}
	if kind != "" {
		args["x-queue-type"] = kind
	}
	for _, text := range given {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("--arg %q is not of the form NAME=VALUE", text)
		}
		if _, twice := args[name]; twice {
			return nil, fmt.Errorf("the argument %q is given twice", name)
		}
		v, err := argument(value)
		if err != nil {
			return nil, fmt.Errorf("--arg %s: %w", name, err)
		}
		args[name] = v
	}
	return args, nil
}

// argument parses the value of --arg as JSON. A value that is not JSON, or is null, stays a string.
func argument(text string) (any, error) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	if !json.Valid([]byte(text)) || d.Decode(&v) != nil || v == nil {
		return text, nil
	}
	if !utf8.ValidString(text) {
		return nil, errors.New("not UTF-8") // Decode has silently replaced the invalid bytes
	}
	return appconfig.ConvertNumbers(v)
}
