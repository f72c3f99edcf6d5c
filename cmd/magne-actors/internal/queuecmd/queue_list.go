package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newQueueListCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list [QUEUE...]",
		Short: "List queues with their messages and consumers",
		Long: "list shows the named queues, or else the queues and dead-letter queues of the configured pools.\n" +
			"READY messages wait in the queue, UNACKED ones are delivered but not settled. AMQP does not report\n" +
			"their number, so it is - (null with -o json) unless the broker is embedded or a management\n" +
			"API is configured. --all lists every queue of the broker and needs one of these two as well.",
		Example: "  magne-actors queue list\n" +
			"  magne-actors queue list --url amqp://mq/ mail mail.retry -o json\n" +
			"  magne-actors queue list --all --management http://guest:guest@127.0.0.1:15672/",
	}
	f := connect.AddBrokerFlags(cmd, queueTimeout)
	f.AddDetailFlags(cmd)
	all := cmd.Flags().Bool("all", false, "all queues of the broker")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *all {
			if len(args) > 0 {
				return exit.UsageError(errors.New("--all cannot be combined with queue names"), "leave out either --all or the names")
			}
			return listAll(e, cmd, f)
		}
		if f.URL != "" && len(args) == 0 { // no need to connect
			return noPools("queue list")
		}
		return connect.WithBroker(e, cmd, f, func(ctx context.Context, q *connect.Broker) error { return listQueues(ctx, q, args) })
	}
	return cmd
}

// listAll lists all queues from the management API or the control socket, because AMQP cannot list
// queues.
func listAll(e *term.Env, cmd *cobra.Command, f *connect.BrokerFlags) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), f.Timeout)
	defer cancel()
	q, err := connect.BrokerOf(ctx, e, f)
	if err != nil {
		return err
	}
	return connect.Within(ctx, f.Timeout, func(ctx context.Context) error {
		all, err := q.All(ctx)
		if errors.Is(err, connect.ErrCannotList) {
			return exit.UsageError(err, "name the queues, or give RabbitMQ's management API with --management\n"+
				"  http://user:password@host:15672/ (broker.management in the configuration), or an embedded broker's --socket")
		}
		if err != nil {
			return err
		}
		addCounts(ctx, q, all)
		return printQueues(e, all)
	})
}

// addCounts gets missing counts over AMQP. The management API has no counts for a queue that is only
// a few seconds old.
func addCounts(ctx context.Context, q *connect.Broker, rows []connect.Queue) {
	unknown := func(d connect.Queue) bool { return d.Ready == nil }
	if !slices.ContainsFunc(rows, unknown) || q.Connect(ctx) != nil {
		return
	}
	defer q.Admin.Close(ctx)
	for i, row := range rows {
		if !unknown(row) {
			continue
		}
		if counts, err := q.Admin.Queue(ctx, row.Name); err == nil {
			rows[i].Ready = &counts.Ready
			rows[i].Consumers = &counts.Consumers
		}
	}
}

// listQueues prints the named queues, or else the pools' queues. It skips a pool's queue that is not
// declared yet, with a warning.
func listQueues(ctx context.Context, q *connect.Broker, names []string) error {
	own := len(names) == 0
	if own && q.File == nil {
		return noPools("queue list")
	}
	if own {
		names = poolQueues(q)
	}
	rows := []connect.Queue{}
	var errs []error
	for _, name := range names {
		counts, err := q.Admin.Queue(ctx, name)
		switch {
		case err == nil:
			rows = append(rows, connect.Queue{Name: name, Ready: &counts.Ready, Consumers: &counts.Consumers})
		case own && errors.Is(err, amqp.ErrNoQueue):
			fmt.Fprintf(q.Env.Stderr, "queue %s is not declared yet: `magne-actors run` declares it\n", name)
		default:
			errs = append(errs, err)
		}
		if ctx.Err() != nil {
			break
		}
	}
	addDetails(ctx, q, rows)
	return errors.Join(printQueues(q.Env, rows), connect.Refused(errors.Join(errs...)))
}

// addDetails adds details from the management API or the control socket, if one is available. It
// keeps the counts from AMQP, which are more recent.
func addDetails(ctx context.Context, q *connect.Broker, rows []connect.Queue) {
	if len(rows) == 0 {
		return
	}
	all, err := q.All(ctx)
	if err != nil {
		if q.Flags.Socket+q.ManagementURL() != "" && !errors.Is(err, connect.ErrCannotList) { // warn only if the user has configured a source
			fmt.Fprintf(q.Env.Stderr, "cannot get the number of unacked messages: %v\n", err)
		}
		return
	}
	byName := make(map[string]connect.Queue, len(all))
	for _, d := range all {
		byName[d.Name] = d
	}
	for i, row := range rows {
		d, found := byName[row.Name]
		if !found {
			continue
		}
		d.Ready = row.Ready
		d.Consumers = row.Consumers
		rows[i] = d
	}
}

func printQueues(e *term.Env, rows []connect.Queue) error {
	if rows == nil {
		rows = []connect.Queue{}
	}
	t := term.NewTable("QUEUE", "READY", "UNACKED", "CONSUMERS")
	for _, r := range rows {
		t.Row(display.Printable(r.Name), display.Known(r.Ready), display.Known(r.Unacked), display.Known(r.Consumers))
	}
	return e.Print(rows, t.String())
}

func newQueueShowCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show QUEUE",
		Short: "Show the details of a queue",
		Long: "show prints how many messages and consumers a queue has. For the embedded broker, or if a\n" +
			"management API is configured, it also prints the type, the arguments and the number of unacked messages.",
		Example: "  magne-actors queue show work\n  magne-actors queue show magne.v1.dead.work -o json",
		Args:    term.Exactly("a queue"),
	}
	f := connect.AddBrokerFlags(cmd, queueTimeout)
	f.AddDetailFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return connect.WithBroker(e, cmd, f, func(ctx context.Context, q *connect.Broker) error {
			counts, err := q.Admin.Queue(ctx, args[0])
			if err != nil {
				return connect.Refused(err)
			}
			rows := []connect.Queue{{Name: args[0], Ready: &counts.Ready, Consumers: &counts.Consumers}}
			addDetails(ctx, q, rows)
			return e.Print(rows[0], queueText(&rows[0]))
		})
	}
	return cmd
}

// queueText formats the known properties of a queue, one on each line.
func queueText(d *connect.Queue) string {
	t := term.NewTable()
	line := func(what, value string) {
		if value != "" {
			t.Row(what, value)
		}
	}
	line("queue", display.Printable(d.Name))
	line("type", d.Type)
	line("state", d.State)
	line("ready", display.Known(d.Ready))
	line("unacked", cmp.Or(strings.Trim(display.Known(d.Unacked), "-"), "- (not available over AMQP)"))
	line("consumers", display.Known(d.Consumers))
	for _, flag := range []struct {
		what string
		set  *bool
	}{{"durable", d.Durable}, {"auto-delete", d.AutoDelete}, {"exclusive", d.Exclusive}} {
		if flag.set != nil {
			line(flag.what, strconv.FormatBool(*flag.set))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.Arguments)) {
		line(display.Printable(name), display.JSON(d.Arguments[name]))
	}
	return t.String()
}
