package main

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// Kind implements [river.JobArgs].
func (taskArgs) Kind() string { return "chore" }

// riverPeer uses a separate schema for each queue, so that dead rows from one run do not slow the
// next.
type riverPeer struct {
	pool   *pgxpool.Pool
	schema string
	sender *river.Client[pgx.Tx]
}

func openRiver(ctx context.Context, url, queue string) (peer, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	if !defaultSettings() {
		config.MaxConns = 64 // one for each goroutine that sends; the pool opens only those that it needs
	}
	if os.Getenv("BENCH_WORK") == "live-single" && slices.Contains(os.Args, "feed") {
		config.MinConns = config.MaxConns // open them before the clock starts
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	return &riverPeer{pool: pool, schema: queue}, err
}

func defaultSettings() bool { return os.Getenv("BENCH_WORK") == "io-default" }

// config uses the same intervals as `river bench`. The sender needs them too, because it notifies
// workers at most once per FetchCooldown.
func (p *riverPeer) config() *river.Config {
	if defaultSettings() {
		return &river.Config{Schema: p.schema}
	}
	return &river.Config{Schema: p.schema, FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond}
}

func (p *riverPeer) create(ctx context.Context) error {
	if _, err := p.pool.Exec(ctx, "CREATE SCHEMA "+pgx.Identifier{p.schema}.Sanitize()); err != nil {
		return err
	}
	driver := riverpgxv5.New(p.pool)
	migrator, err := rivermigrate.New(driver, &rivermigrate.Config{Schema: p.schema})
	if err != nil {
		return err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return err
	}
	p.sender, err = river.NewClient(driver, p.config())
	return err
}

func (p *riverPeer) send(ctx context.Context, tasks []taskArgs) error {
	if os.Getenv("BENCH_WORK") == "live-single" && tasks[0].Index > 0 { // the first batch is the warm-up
		return sendEach(ctx, p, tasks)
	}
	jobs := make([]river.InsertManyParams, len(tasks))
	for i, c := range tasks {
		jobs[i].Args = c
	}
	if _, err := p.sender.InsertManyFast(ctx, jobs); err != nil || tasks[0].Index > 0 {
		return err
	}
	// After the first batch, update the table's statistics, as a production table would have them.
	// Without them the query planner assumes that it is empty.
	_, err := p.pool.Exec(ctx, "ANALYZE "+pgx.Identifier{p.schema, "river_job"}.Sanitize())
	return err
}

func (p *riverPeer) sendOne(ctx context.Context, c taskArgs) error {
	_, err := p.sender.Insert(ctx, c, nil)
	return err
}

func (p *riverPeer) remove(ctx context.Context) error {
	_, err := p.pool.Exec(ctx, "DROP SCHEMA "+pgx.Identifier{p.schema}.Sanitize()+" CASCADE")
	return err
}

func (p *riverPeer) work(ctx context.Context, concurrency int, do func(taskArgs)) error {
	config := p.config()
	config.Queues = map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: concurrency}}
	config.Workers = river.NewWorkers()
	river.AddWorker(config.Workers, river.WorkFunc(func(_ context.Context, j *river.Job[taskArgs]) error {
		do(j.Args)
		return nil
	}))
	client, err := river.NewClient(riverpgxv5.New(p.pool), config)
	if err != nil {
		return err
	}
	if err := client.Start(ctx); err != nil {
		return err
	}
	<-client.Stopped()
	return nil
}
