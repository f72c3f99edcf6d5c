package web

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

const (
	historyHours = 24
	// Senders choose the names of tasks. So only some tasks are read, and of those only the first are shown.
	maxTasksRead, maxTasksShown = 500, 50
	// tasksWait is how long the first page waits for the table of tasks, before it appears without it.
	tasksWait = 500 * time.Millisecond
	// pastPerQueryTime limits the counting of past hours to about 0.5% of one database connection's time.
	pastPerQueryTime = 200
	// maxTasksPause keeps the table from staying old after the database has stalled once.
	maxTasksPause = 2 * time.Minute
	maxPastAge    = 10 * time.Minute
	// tasksGrace is how long a report is still shown after the next one was due.
	tasksGrace = time.Minute
)

// TaskRecords reads the figures of tasks. The job store implements it.
type TaskRecords interface {
	TaskNames(ctx context.Context, since time.Time) ([]string, error)
	SummarizeTask(ctx context.Context, task string, since time.Time) (jobrecord.TaskSummary, error)
	CountHour(ctx context.Context, tasks []string, state jobstore.State, from time.Time) (map[string]int64, error)
	ShortestKeep() time.Duration
}

// taskReader reads the table of tasks in the background while somebody has the first page open. All visitors
// share its reports.
type taskReader struct {
	records TaskRecords
	now     func() time.Time
	wanted  chan struct{} // latest sends without blocking, run receives; never closed
	last    atomic.Pointer[taskReport]
	past    pastHours // only run uses it
}

// taskReport is the table of tasks at one time. It does not change once it is stored.
type taskReport struct {
	Rows     []taskRow
	Omitted  int64
	From, At time.Time // From is the start of the chart's first hour
	Since    time.Time // the start of the counts; it is later than From if the store keeps records for less time
	Period   time.Duration
	Err      error
	Counted  bool // the rows have their hours

	due      time.Time     // when the next report may be read
	replaced chan struct{} // publish closes it
}

// pastHours keeps the done jobs of the hours that have ended. They are most of the records, and rarely change.
type pastHours struct {
	from, expires time.Time
	done          map[string][]int64
}

func newTaskReader(records TaskRecords, now func() time.Time) *taskReader {
	t := &taskReader{records: records, now: now, wanted: make(chan struct{}, 1)}
	t.last.Store(&taskReport{replaced: make(chan struct{})})
	return t
}

func newTaskReport(now time.Time, keep time.Duration) taskReport {
	r := taskReport{At: now, Period: min(keep, historyHours*time.Hour)}
	r.From = now.Truncate(time.Hour).Add(-(historyHours - 1) * time.Hour)
	r.Since = now.Add(-r.Period).Truncate(time.Second)
	if r.Since.Before(r.From) {
		r.Since = r.From
	}
	return r
}

// PeriodText returns the period of the counts in words.
func (r *taskReport) PeriodText() string {
	switch {
	case r.Period == 0: // nothing has been read yet
		return ""
	case r.Period%time.Hour == 0:
		return display.Quantity(int64(r.Period/time.Hour), "hour")
	case r.Period%time.Minute == 0:
		return display.Quantity(int64(r.Period/time.Minute), "minute")
	}
	return r.Period.String()
}

func (r *taskReport) isOutdated() bool { return time.Since(r.due) > tasksGrace }

// latest returns the newest report, or an empty one if that is outdated. If the next is due, it blocks for up to
// tasksWait.
func (t *taskReader) latest() *taskReport {
	timeout := time.After(tasksWait)
	r := t.last.Load()
	for !time.Now().Before(r.due) {
		select {
		case t.wanted <- struct{}{}:
		default:
		}
		select {
		case <-r.replaced:
			r = t.last.Load()
		case <-timeout:
			if r.isOutdated() {
				return &taskReport{}
			}
			return r
		}
	}
	return r
}

// run blocks until ctx ends.
func (t *taskReader) run(ctx context.Context) {
	for {
		select {
		case <-t.wanted:
			if !time.Now().Before(t.last.Load().due) {
				t.read(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (t *taskReader) publish(r taskReport, pause time.Duration) {
	r.Rows = slices.Clone(r.Rows)
	r.due = time.Now().Add(pause)
	r.replaced = make(chan struct{})
	close(t.last.Swap(&r).replaced)
}

func (t *taskReader) read(ctx context.Context) {
	began := time.Now()
	r := newTaskReport(t.now(), t.records.ShortestKeep())
	var pastCost time.Duration
	err := t.addRows(ctx, &r)
	if err == nil {
		if t.last.Load().isOutdated() { // the counts of a large store take seconds
			t.publish(r, 0)
		}
		pastCost, err = t.countPast(ctx, &r)
	}
	if err == nil {
		err = t.addHours(ctx, &r)
	}
	r.Err = err
	r.Counted = err == nil
	pause := refreshPerQueryTime * (time.Since(began) - pastCost)
	t.publish(r, min(max(pause, minRefresh), maxTasksPause))
}

func (t *taskReader) addRows(ctx context.Context, r *taskReport) error {
	names, err := t.records.TaskNames(ctx, r.From)
	if err != nil {
		return err
	}
	var rows []taskRow
	for _, name := range names[:min(len(names), maxTasksRead)] {
		summary, err := t.records.SummarizeTask(ctx, name, r.From)
		if err != nil {
			return err
		}
		rows = append(rows, taskRowOf(name, summary, r.At))
	}
	slices.SortFunc(rows, compareTasks)
	r.Rows = rows[:min(len(rows), maxTasksShown)]
	r.Omitted = int64(len(names) - len(r.Rows))
	return nil
}

// countPast completes t.past for the rows, and returns how long that has taken.
func (t *taskReader) countPast(ctx context.Context, r *taskReport) (time.Duration, error) {
	began := time.Now()
	renew := !t.past.from.Equal(r.From) || began.After(t.past.expires)
	if renew {
		t.past = pastHours{from: r.From, done: map[string][]int64{}}
	}
	missing := slices.DeleteFunc(r.names(), func(name string) bool { return t.past.done[name] != nil })
	done, err := t.countHours(ctx, missing, jobstore.Done, r.From, historyHours-1)
	if err != nil {
		return 0, err
	}
	maps.Copy(t.past.done, done)
	cost := time.Since(began)
	if renew {
		t.past.expires = began.Add(min(pastPerQueryTime*cost, maxPastAge))
	}
	return cost, nil
}

// addHours counts the failed jobs of all hours again, because a replay changes those of the past.
func (t *taskReader) addHours(ctx context.Context, r *taskReport) error {
	thisHour, err := t.countHours(ctx, r.names(), jobstore.Done, r.At.Truncate(time.Hour), 1)
	if err != nil {
		return err
	}
	failed, err := t.countHours(ctx, r.names(), jobstore.Failed, r.From, historyHours)
	if err != nil {
		return err
	}
	for i, name := range r.names() {
		r.Rows[i].setHours(r.From, slices.Concat(t.past.done[name], thisHour[name]), failed[name])
	}
	return nil
}

func (t *taskReader) countHours(ctx context.Context, tasks []string, state jobstore.State, from time.Time, hours int) (map[string][]int64, error) {
	all := map[string][]int64{}
	for hour := range hours {
		counts, err := t.records.CountHour(ctx, tasks, state, from.Add(time.Duration(hour)*time.Hour))
		if err != nil {
			return nil, err
		}
		for _, task := range tasks {
			all[task] = append(all[task], counts[task])
		}
	}
	return all, nil
}

func (r *taskReport) names() (names []string) {
	for i := range r.Rows {
		names = append(names, r.Rows[i].Name)
	}
	return names
}
