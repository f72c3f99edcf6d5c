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
	"github.com/magne-actors/magne-actors/internal/admin/messages"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

const (
	lookTimeout = 2 * time.Minute
	lookLimit   = 10_000
	listLimit   = 1_000
)

// deadRow is what dlq list prints with -o json, one for each pool.
type deadRow struct {
	Pool  string `json:"pool"`
	Queue string `json:"queue"`
	Name  string `json:"name"`
	Ready int    `json:"ready"`

	// nil when there are more messages than were looked at.
	Oldest *time.Time `json:"oldest"`
	Groups *int       `json:"groups"`
}

func newDlqListCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the pools' dead-letter queues",
		Long: "list shows how many dead letters the pools of the configuration have, when the oldest of them failed\n" +
			"first, and in how many groups they are. The last two are - (null with -o json) for a queue with more\n" +
			"than --limit messages: they need a look at each of them. Delayed tasks whose queue was gone when they\n" +
			"were due are below the others, without a pool.",
		Example: "  magne-actors dlq list\n  magne-actors dlq list --limit 100000 -o json",
		Args:    term.NoArgs,
	}
	f := addScanFlags(cmd, listLimit, lookTimeout)
	addInPlaceFlag(cmd, &f.inPlace)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if f.URL != "" {
			return exit.UsageError(errors.New("without a configuration there are no pools"), "`magne-actors dlq groups` and `show` take a queue with --url")
		}
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error { return br.list(ctx) })
	}
	return cmd
}

func (br *browser) list(ctx context.Context) error {
	rows := []deadRow{}
	// Delayed tasks whose queue was gone are of no pool, and nobody would look for them.
	for _, q := range append(br.deadQueues(), messages.DeadQueue{Name: ladder.UndeliveredQueue}) {
		row := deadRow{Pool: q.Pool, Queue: q.Work, Name: q.Name}
		err := br.fill(ctx, &row)
		if errors.Is(err, amqp.ErrCannotRepublish) { // the number is known without reading
			fmt.Fprintln(br.Env.Stderr, err)
			err = nil
		}
		if q.Pool == "" && (err != nil || row.Ready == 0) {
			continue // there are none, or this user may not see them
		}
		if errors.Is(err, amqp.ErrNoQueue) {
			fmt.Fprintf(br.Env.Stderr, "queue %s is not declared yet: `magne-actors run` does that\n", display.Printable(q.Name))
			continue
		}
		if err != nil {
			return err
		}
		rows = append(rows, row)
	}
	t := term.NewTable("POOL", "DEAD LETTERS IN", "READY", "OLDEST", "GROUPS")
	for _, r := range rows {
		t.Row(display.Word(r.Pool), display.Printable(r.Name), r.Ready, display.When(r.Oldest), display.Known(r.Groups))
	}
	return br.Env.Print(rows, t.String())
}

// fill looks at a queue; at all of it or at nothing, which keeps its order.
func (br *browser) fill(ctx context.Context, row *deadRow) error {
	counts, err := br.Counts(ctx, row.Name)
	row.Ready = counts.Ready
	if err != nil || counts.Ready > br.limit {
		return explainLook(err)
	}
	var groups dlq.Groups
	s, err := br.ListDead(ctx, row.Name, &dlq.Filter{}, func(_ *broker.Delivery, l *dlq.Letter) {
		groups.Add(l)
		if l.FirstSeen != nil && (row.Oldest == nil || l.FirstSeen.Before(*row.Oldest)) {
			row.Oldest = l.FirstSeen
		}
	})
	if err != nil {
		return explainLook(err)
	}
	row.Ready, row.Groups = s.Ready, new(len(groups.List()))
	if more := s.Incomplete(); more != nil {
		row.Oldest, row.Groups = nil, nil
		fmt.Fprintln(br.Env.Stderr, more)
	}
	return nil
}

func newDlqGroupsCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "groups POOL",
		Short: "Group dead letters by what ended them",
		Long: "groups counts the dead letters of a pool by task, reason and error. Errors that differ in numbers and\n" +
			"identifiers only are one: GROUP is what show, replay and drop take as --group. FIRST and LAST\n" +
			"are when the oldest and the newest of its messages failed first, EXAMPLE is the id of one.",
		Example: "  magne-actors dlq groups work\n  magne-actors dlq groups --url amqp://mq/ --as-is orders.dlq -o json",
		Args:    term.Exactly("a pool"),
	}
	f := addDeadFlags(cmd, lookLimit, lookTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error {
			q, err := br.find(args[0], f.asIs)
			if err != nil {
				return err
			}
			var groups dlq.Groups
			s, err := br.ListDead(ctx, q.Name, &dlq.Filter{}, func(_ *broker.Delivery, l *dlq.Letter) { groups.Add(l) })
			if err != nil {
				return explainLook(err)
			}
			return errors.Join(e.Print(groups.List(), groupTable(groups.List())), s.Incomplete())
		})
	}
	return cmd
}

// maxErrorColumn is how many characters of an error a table shows.
const maxErrorColumn = 60

func groupTable(list []dlq.Group) string {
	t := term.NewTable("GROUP", "COUNT", "REASON", "TASK", "FIRST", "LAST", "EXAMPLE", "ERROR")
	for _, g := range list {
		t.Row(g.ID, g.Count, display.Word(g.Reason), shortened(cmp.Or(g.Task, "-")),
			display.When(g.FirstSeen), display.When(g.LastSeen), display.Word(g.Example), shortened(g.Error))
	}
	return t.String()
}

// shortened is an error, or what a publisher called its task, that fits a line.
func shortened(s string) string {
	if r := []rune(s); len(r) > maxErrorColumn {
		s = string(r[:maxErrorColumn-1]) + "…"
	}
	if strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}
