package queuecmd

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// NewMigrateCmd returns the command `migrate`.
func NewMigrateCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "migrate DIR", Short: "Move the jobs of an old data directory to this instance", Args: term.Exactly("a data directory"),
		Long: "migrate moves all unfinished jobs and dead letters in DIR, all records, stored schedules and holds, the used quotas and\n" +
			"the pauses of schedules to the broker and the job store that the instance uses now, such as RabbitMQ and\n" +
			"PostgreSQL. Stop the old instance and start the new one first. A job leaves DIR only when it is safe in its new\n" +
			"place, so you can repeat the command after a failure. See docs/deploy.md.\n\n" +
			"Exit status: 0 all is moved, 1 a job or a pause is left, 2 DIR has no data that is unused, 3 a server does not answer.",
		Example: "  magne-actors migrate magne-data\n  magne-actors migrate /srv/shop/releases/17/magne-data",
	}
	flags := &connect.BrokerFlags{AskWithoutFile: true}
	flags.Add(cmd, "", 24*time.Hour)
	_ = cmd.Flags().MarkHidden("url") // it names no job store
	cmd.Flags().StringVar(&flags.Socket, "socket", "", "control socket of the new instance, if it has no configuration file")
	oldStore := cmd.Flags().String("store", "", "the old job store's SQLite `file` (default: jobs.db in DIR)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return connect.WithBroker(e, cmd, flags, func(ctx context.Context, q *connect.Broker) error {
			m := &migration{to: q, dir: args[0]}
			if err := m.findSource(strings.TrimPrefix(*oldStore, "sqlite:")); err != nil {
				return err
			}
			return m.run(ctx)
		})
	}
	return cmd
}

// migration is one run of migrate. Its exported fields are the JSON output.
type migration struct {
	Moved   localdata.Counts `json:"moved"`
	Records int              `json:"records"`
	Left    localdata.Counts `json:"left"`

	Schedules int `json:"schedules,omitempty"` // those that applications have defined
	Holds     int `json:"holds,omitempty"`

	to   *connect.Broker
	dir  string
	from localdata.Source

	notPaused error // why the pauses of schedules were not moved
}

func (m *migration) findSource(oldStore string) error {
	if m.to.File == nil {
		return exit.UsageError(errors.New("--url names no job store"), "run the command beside the new instance, or name its configuration with -c")
	}
	if localdata.In(m.dir) == (localdata.Source{}) {
		return exit.UsageError(fmt.Errorf("%s is not a data directory", m.dir), "name the directory of the embedded broker, which is usually called %s", localdata.DirName)
	}
	from, stopped := localdata.Unused(m.to.File, m.dir)
	if !stopped {
		return exit.UsageError(fmt.Errorf("another instance is using %s", m.dir), "stop it first")
	}
	if oldStore != "" && !workdir.Same(oldStore, localdata.StoreFile(m.to.File)) {
		from.Store = oldStore
	}
	if from == (localdata.Source{}) {
		return exit.UsageError(fmt.Errorf("the instance is using %s itself", m.dir), "restart it with the new MAGNE_BROKER_URL and MAGNE_STORE_URL first")
	}
	if from.Store != "" && m.to.File.StoreURL() == "" {
		return exit.UsageError(fmt.Errorf("the instance has no job store for the records in %s", from.Store), "set store.url or MAGNE_STORE_URL")
	}
	m.from = from
	return nil
}

func (m *migration) run(ctx context.Context) error {
	err := m.move(ctx)
	left, counting := m.from.Count(context.WithoutCancel(ctx))
	m.Left = left.Total()
	text := fmt.Sprintf("moved %s and %s\n", cmp.Or(m.Moved.String(), "no jobs"), display.Count(m.Records, "record"))
	if m.Schedules > 0 {
		text += fmt.Sprintf("moved %s\n", display.Count(m.Schedules, "schedule"))
	}
	if m.Holds > 0 {
		text += fmt.Sprintf("moved %s\n", display.Count(m.Holds, "hold"))
	}
	if err = cmp.Or(err, counting, m.to.Env.Print(m, text)); err != nil {
		return exit.Failed(exit.CodeError, err, "nothing is lost: remove the cause, and run the command again")
	}
	var parts []string
	for _, queue := range slices.Sorted(maps.Keys(left)) {
		if jobs := left[queue].String(); jobs != "" {
			parts = append(parts, display.Printable(queue)+": "+jobs)
		}
	}
	if len(parts) == 0 && m.notPaused != nil {
		return exit.Failed(exit.CodeError, fmt.Errorf("all jobs were moved, but not the pauses of all schedules: %w", m.notPaused),
			"run the command again when the workers with these schedules have started; if they are gone, nothing is left to do")
	}
	if len(parts) == 0 {
		return nil
	}
	return exit.Failed(exit.CodeError, fmt.Errorf("jobs are left in %s (%s)", m.dir, strings.Join(parts, "; ")),
		"start a pool for each of these queues, so that the new broker has them, and run the command again;\n"+
			"  a suspended job stays while another job with its id has a record in the new store")
}

// move holds the directory's lock throughout. The quotas and the records go first, because they say which jobs may start.
func (m *migration) move(ctx context.Context) (err error) {
	if m.from.Broker == "" {
		return m.moveRecords(ctx)
	}
	old, err := embedded.Open(embedded.Options{Dir: m.from.Broker, ConsumerTimeout: -1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	dialer := amqp.Dialer{URL: "amqp://guest:guest@localhost/", NetDial: func(ctx context.Context, _, _ string) (net.Conn, error) { return old.Dial(ctx) }}
	return messages.Open(ctx, messages.Options{Dialer: dialer, InPlace: true}, func(from *messages.Client) error {
		to := clientOn(ctx, m.to)
		m.moveFleetState(ctx, from, to)
		if err := m.moveRecords(ctx); err != nil {
			return err
		}
		return m.moveMessages(ctx, old, from, to)
	})
}

// moveFleetState moves the used quotas and the pauses of schedules. A failure does not hold up the jobs, which matter
// more, and the new instance may have no limits and no schedules.
func (m *migration) moveFleetState(ctx context.Context, from, to *messages.Client) {
	stopped, err := from.StoppedFleet(ctx)
	if err != nil {
		m.notPaused = err
		return
	}
	if err := to.TransferQuotas(ctx, stopped); err != nil {
		fmt.Fprintf(m.to.Env.Stderr, "The used quotas were not moved, so they may count from zero: %v. If that matters, run the command again while an instance with the limits runs.\n", err)
	}
	missing, err := to.TransferPauses(ctx, stopped)
	m.notPaused = err
	if err == nil && len(missing) > 0 {
		m.notPaused = fmt.Errorf("the new instance has no schedule %s", display.Printable(strings.Join(missing, ", ")))
	}
}

// moveMessages moves the jobs of the broker old, of which from is a client.
func (m *migration) moveMessages(ctx context.Context, old *embedded.Broker, from, to *messages.Client) error {
	progress := term.NewProgress(m.to.Env.Stderr, "moving jobs")
	defer progress.End()
	queues, total := queuesWithJobs(old)
	n := 0
	choose := func(queue string, d *broker.Delivery) (moved func()) {
		workQueue, one := localdata.Classify(queue, d.RoutingKey)
		if workQueue == "" {
			return nil
		}
		return func() {
			m.Moved = m.Moved.Plus(one)
			n++
			total = max(total, n) // the count misses a job that was between two queues
			progress.Step(n, total, "moved %d of %d messages", n, total)
		}
	}
	for { // delayed jobs change their queues meanwhile
		before := n
		if err := to.Transfer(ctx, from, queues, choose); err != nil || n == before {
			return err
		}
	}
}

// queuesWithJobs returns the queues in the order in which jobs pass through them, and their number of messages.
func queuesWithJobs(b *embedded.Broker) (queues []string, total int) {
	var delays, others []string
	for _, q := range b.Status().Queues {
		if strings.HasPrefix(q.Name, delayqueue.QueuePrefix) {
			delays = append(delays, q.Name)
			total += q.Ready
		} else if workQueue, _ := localdata.Classify(q.Name, ""); workQueue != "" {
			others = append(others, q.Name)
			total += q.Ready
		}
	}
	slices.Reverse(delays)
	return append(delays, others...), total
}

func (m *migration) moveRecords(ctx context.Context) error {
	if m.from.Store == "" {
		return nil
	}
	from, oldID, err := openMigrated(ctx, "sqlite:"+m.from.Store)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // all writes have been committed
	to, newID, err := openMigrated(ctx, m.to.File.StoreURL().Reveal())
	if err != nil {
		return err
	}
	defer func() { _ = to.Close() }()
	if oldID == newID {
		return fmt.Errorf("the instance's job store is a copy of %s, so its jobs would run twice", m.from.Store)
	}
	progress := term.NewProgress(m.to.Env.Stderr, "moving records")
	defer progress.End()
	moved, err := localdata.MoveRecords(ctx, from, to, localdata.StoreFile(m.to.File) == "", func(n, of int) {
		progress.Step(n, of, "handled %d of %d records", n, of)
	})
	m.Records = moved.Records
	m.Schedules = moved.Schedules
	m.Holds = moved.Holds
	m.Moved = moved.Jobs
	return err
}

// openMigrated opens an existing job store, and adds the tables and columns that it lacks.
func openMigrated(ctx context.Context, url string) (db *sql.DB, id string, err error) {
	if db, err = database.Open(url, database.Options{Existing: true}); err != nil {
		return nil, "", err
	}
	s, err := jobstore.Open(ctx, db, jobstore.Options{})
	if err != nil {
		return nil, "", errors.Join(err, db.Close())
	}
	return db, s.ID(), nil
}
