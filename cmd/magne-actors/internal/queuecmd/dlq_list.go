package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
)

const (
	scanTimeout = 2 * time.Minute
	scanLimit   = 10_000
	listLimit   = 1_000
)

// deadRow is the JSON output of dlq list for one dead-letter queue.
type deadRow struct {
	Pool  string `json:"pool"`
	Queue string `json:"queue"`
	Name  string `json:"name"`
	Ready int    `json:"ready"`

	// Oldest and Groups are nil if the queue was not read completely.
	Oldest *time.Time `json:"oldest"`
	Groups *int       `json:"groups"`

	incomplete error // set if another client has held messages that Ready may not count
}

func newDlqListCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list [POOL]",
		Short: "List the pools' dead-letter queues",
		Long: "list shows how many dead letters the pools of the configuration have, when the oldest of them failed\n" +
			"first, and in how many groups they are. The last two are - (null with -o json) for a queue with more\n" +
			"than --limit messages: they require reading every message. Delayed jobs whose queue was missing when they\n" +
			"were due are listed last, without a pool. With POOL, list shows only that pool.",
		Example: "  magne-actors dlq list\n  magne-actors dlq list work --limit 100000 -o json",
		Args:    cobra.MaximumNArgs(1),
	}
	f := addDeadFlags(cmd, listLimit, scanTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if f.URL != "" && len(args) == 0 { // no need to connect
			return noPools("dlq list")
		}
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error {
			if len(args) == 0 {
				return br.listAll(ctx)
			}
			q, err := br.find(args[0], f.asIs)
			if err != nil {
				return err
			}
			row, err := br.rowOf(ctx, q)
			if err != nil {
				return err
			}
			return br.printRows([]deadRow{row})
		})
	}
	return cmd
}

func (br *browser) listAll(ctx context.Context) error {
	if br.File == nil {
		return noPools("dlq list")
	}
	rows := []deadRow{}
	// Also list the queue of undelivered delayed jobs. It belongs to no pool and is easy to overlook.
	for _, q := range append(br.deadQueues(), messages.DeadQueue{Name: delayqueue.UndeliveredQueue}) {
		row, err := br.rowOf(ctx, q)
		if errors.Is(err, amqp.ErrLost) {
			return err
		}
		if q.Pool == "" && (err != nil || row.Ready == 0 && row.incomplete == nil) {
			continue // the queue is empty or missing, or the user may not read it
		}
		if errors.Is(err, amqp.ErrNoQueue) {
			fmt.Fprintf(br.Env.Stderr, "queue %s is not declared yet: `magne-actors run` declares it\n", display.Printable(q.Name))
			continue
		}
		if err != nil {
			return err
		}
		rows = append(rows, row)
	}
	return br.printRows(rows)
}

func (br *browser) rowOf(ctx context.Context, q messages.DeadQueue) (deadRow, error) {
	row := deadRow{Pool: q.Pool, Queue: q.Work, Name: q.Name}
	err := br.fill(ctx, &row)
	if errors.Is(err, amqp.ErrCannotRepublish) { // the row still has the number of messages
		fmt.Fprintln(br.Env.Stderr, err)
		err = nil
	}
	return row, err
}

func (br *browser) printRows(rows []deadRow) error {
	t := term.NewTable("POOL", "DEAD LETTERS IN", "READY", "OLDEST", "GROUPS")
	var incomplete error
	for _, r := range rows {
		incomplete = errors.Join(incomplete, r.incomplete)
		t.Row(display.Word(r.Pool), display.Printable(r.Name), r.Ready, display.When(r.Oldest), display.Known(r.Groups))
	}
	return errors.Join(br.Env.Print(rows, t.String()), incomplete)
}

// fill adds a queue's figures to its row. It reads either all messages or none, because a partial
// scan could reorder the queue.
func (br *browser) fill(ctx context.Context, row *deadRow) error {
	counts, err := br.Counts(ctx, row.Name)
	row.Ready = counts.Ready
	if err != nil || counts.Ready > br.limit {
		return explainScan(err)
	}
	var groups dlq.Groups
	s, err := br.ListDead(ctx, row.Name, &dlq.Filter{}, func(_ *broker.Delivery, l *dlq.Letter) {
		groups.Add(l)
		if l.FirstSeen != nil && (row.Oldest == nil || l.FirstSeen.Before(*row.Oldest)) {
			row.Oldest = l.FirstSeen
		}
	})
	if err != nil {
		return explainScan(err)
	}
	row.Ready = s.Ready
	row.Groups = new(len(groups.List()))
	row.incomplete = s.Incomplete()
	if row.incomplete != nil {
		row.Oldest = nil
		row.Groups = nil
	}
	return nil
}

func newDlqGroupsCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "groups POOL",
		Short: "Group dead letters by task, reason and error",
		Long: "groups counts the dead letters of a pool by task, reason and error. Errors that differ in numbers and\n" +
			"identifiers only form one group. Pass GROUP to show, replay and drop as --group. FIRST and LAST\n" +
			"are when the oldest and the newest of its messages failed first, EXAMPLE is the id of one.",
		Example: "  magne-actors dlq groups work\n  magne-actors dlq groups --url amqp://mq/ --as-is orders.dlq -o json",
		Args:    term.Exactly("a pool"),
	}
	f := addDeadFlags(cmd, scanLimit, scanTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error {
			q, err := br.find(args[0], f.asIs)
			if err != nil {
				return err
			}
			var groups dlq.Groups
			s, err := br.ListDead(ctx, q.Name, &dlq.Filter{}, func(_ *broker.Delivery, l *dlq.Letter) { groups.Add(l) })
			if err != nil {
				return explainScan(err)
			}
			return errors.Join(e.Print(groups.List(), groupTable(groups.List())), s.Incomplete())
		})
	}
	return cmd
}

// maxErrorColumn is the maximum number of characters of an error in a table.
const maxErrorColumn = 60

func groupTable(list []dlq.Group) string {
	t := term.NewTable("GROUP", "COUNT", "REASON", "TASK", "FIRST", "LAST", "EXAMPLE", "ERROR")
	for _, g := range list {
		t.Row(g.ID, g.Count, display.Word(g.Reason), shortened(cmp.Or(g.Task, "-")),
			display.When(g.FirstSeen), display.When(g.LastSeen), display.Word(g.Example), shortened(g.Error))
	}
	return t.String()
}

// shortened truncates and escapes an error or a task name for a table cell.
func shortened(s string) string {
	if r := []rune(s); len(r) > maxErrorColumn {
		s = string(r[:maxErrorColumn-1]) + "…"
	}
	if strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}
