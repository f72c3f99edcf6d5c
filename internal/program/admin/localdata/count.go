package localdata

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/probe"
	"github.com/magne-actors/magne-actors/internal/program/storage"
)

// The default names of the embedded broker's directory, and of the job store in it.
const (
	DirName   = "magne-data"
	StoreName = storage.StoreName
)

// Counts are the numbers of unfinished jobs.
type Counts struct {
	Queued    int `json:"queued"`
	Delayed   int `json:"delayed"`
	Suspended int `json:"suspended"` // including those that wait for a limit
	Dead      int `json:"dead"`
	Limited   int `json:"-"` // the part of Suspended that waits for a limit
}

// Plus returns the sum.
func (c Counts) Plus(o Counts) Counts {
	return Counts{c.Queued + o.Queued, c.Delayed + o.Delayed, c.Suspended + o.Suspended, c.Dead + o.Dead, c.Limited + o.Limited}
}

// String returns a list such as "2 queued jobs, 1 dead letter", or "" without jobs.
func (c Counts) String() string {
	var parts []string
	add := func(n int, what string) {
		if n > 0 {
			parts = append(parts, display.Count(n, what))
		}
	}
	add(c.Queued, "queued job")
	add(c.Delayed, "delayed job")
	add(c.Suspended-c.Limited, "suspended job")
	if c.Limited > 0 {
		parts = append(parts, display.Count(c.Limited, "job")+" waiting for a limit")
	}
	add(c.Dead, "dead letter")
	return strings.Join(parts, ", ")
}

// Classify counts one message, and returns the work queue that it belongs to. The count is zero for the
// runtime's own messages.
func Classify(queue, routingKey string) (workQueue string, one Counts) {
	_, destination, wasDelayed := delayqueue.Parse(routingKey)
	workQueue, isDead := strings.CutPrefix(queue, amqp.DeadQueue(""))
	switch {
	case wasDelayed && probe.IsQueue(destination), workQueue == jobstore.Queue:
	case strings.HasPrefix(queue, delayqueue.QueuePrefix):
		return destination, Counts{Delayed: 1}
	case isDead:
		return workQueue, Counts{Dead: 1}
	case !strings.HasPrefix(queue, "magne.v1."):
		return queue, Counts{Queued: 1}
	}
	return "", Counts{}
}

// Source names the parts of a data directory. Either may be empty.
type Source struct {
	Broker string // the directory
	Store  string // the SQLite file
}

// In returns the parts that exist in dir.
func In(dir string) (s Source) {
	if _, err := os.Stat(filepath.Join(dir, "lock")); err == nil {
		s.Broker = dir
	}
	for _, name := range []string{StoreName + ".saved", StoreName} { // package database saves a store that is deleted while open
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			s.Store = filepath.Join(dir, name)
		}
	}
	return s
}

// ByQueue holds counts by work queue.
type ByQueue map[string]Counts

// Total returns the sum over all queues.
func (all ByQueue) Total() (sum Counts) {
	for _, c := range all {
		sum = sum.Plus(c)
	}
	return sum
}

// Count reads all of the broker's files. With an error, it returns what it could count.
func (s Source) Count(ctx context.Context) (all ByQueue, err error) {
	all = ByQueue{}
	if s.Broker != "" {
		err = embedded.EachMessage(s.Broker, func(queue, routingKey string) {
			workQueue, one := Classify(queue, routingKey)
			all[workQueue] = all[workQueue].Plus(one)
		})
	}
	if s.Store != "" {
		err = errors.Join(err, all.addSuspended(ctx, s.Store))
	}
	return all, err
}

func (all ByQueue) addSuspended(ctx context.Context, file string) error {
	t, err := queryOnce(ctx, "sqlite:"+file, "SELECT queue, COUNT(*), SUM(kind = 'backlog') FROM magne_suspended GROUP BY queue")
	for _, row := range t.rows {
		queue, _ := row[0].(string)
		n, _ := row[1].(int64)
		limited, _ := row[2].(int64)
		all[queue] = all[queue].Plus(Counts{Suspended: int(n), Limited: int(limited)})
	}
	return err
}

// HasOpenRecords reports whether the store has records on which the outcome of a queued job may depend, or holds.
func (s Source) HasOpenRecords(ctx context.Context) (bool, error) {
	if s.Store == "" {
		return false, nil
	}
	const open = "SELECT 1 FROM magne_job WHERE state IN ('waiting', 'running') OR (state = 'cancelled' AND until > $1) LIMIT 1"
	t, err := queryOnce(ctx, "sqlite:"+s.Store, open, time.Now().UnixMilli())
	if err != nil || len(t.rows) > 0 {
		return len(t.rows) > 0, err
	}
	n, err := s.CountHolds(ctx)
	return n > 0, err
}

// fromActiveHolds selects the holds that end after the time $1.
const fromActiveHolds = " FROM magne_hold WHERE updated > $1 AND key <> ''"

// CountHolds returns how many keys are held in the store.
func (s Source) CountHolds(ctx context.Context) (int, error) {
	return s.countIn(ctx, "magne_hold", "SELECT COUNT(*)"+fromActiveHolds, time.Now().UnixMilli())
}

// CountSchedules returns how many schedules applications have defined in the store.
func (s Source) CountSchedules(ctx context.Context) (int, error) {
	return s.countIn(ctx, "magne_schedule", "SELECT COUNT(*) FROM magne_schedule WHERE definition <> ''")
}

// countIn returns the result of a query that counts rows of a table, or 0 if the store lacks that table.
func (s Source) countIn(ctx context.Context, table, count string, args ...any) (int, error) {
	if s.Store == "" {
		return 0, nil
	}
	t, err := queryOnce(ctx, "sqlite:"+s.Store, "SELECT 1 FROM sqlite_master WHERE name = $1", table)
	if len(t.rows) == 0 { // an earlier release has written the store
		return 0, err
	}
	if t, err = queryOnce(ctx, "sqlite:"+s.Store, count, args...); err != nil {
		return 0, err
	}
	n, _ := t.rows[0][0].(int64)
	return int(n), nil
}

// IsNewStore reports whether no job has run with the job store at url.
func IsNewStore(ctx context.Context, url string) bool {
	t, err := queryOnce(ctx, url, "SELECT 1 FROM magne_job WHERE started IS NOT NULL LIMIT 1")
	return err == nil && len(t.rows) == 0
}

func queryOnce(ctx context.Context, url, statement string, args ...any) (table, error) {
	db, err := database.Open(url, database.Options{Existing: true})
	if err != nil {
		return table{}, err
	}
	t, err := query(ctx, db, statement, args...)
	return t, errors.Join(err, db.Close())
}
