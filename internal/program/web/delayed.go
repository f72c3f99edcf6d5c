package web

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
	"weak"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/selection"
)

const (
	batchesPerPage = 25
	jobsPerBatch   = 5 // in the list of all batches
	jobsPerPage    = 50
	// localTime is the format of an HTML datetime-local input.
	localTime = "2006-01-02T15:04"
)

type delayedSnapshot struct {
	snapshot
	batches []*batch // sorted by due time
	kinds   map[messages.DelayKind]int
}

// batch groups the jobs that have the same batchKey.
type batch struct {
	messages.DelayedJob        // the job that is due first
	Name                string // its batchKey
	LastError           string // what the jobs' errors have in common
	LastDue             time.Time
	Attempts            string // such as "3" or "3 to 7"
	AllRetries          *batch // all retries of the task in this queue; nil for other jobs
	Keys                []selection.Key
	jobs                []delayedMatch // sorted by due time
}

// batchKey ignores the time and the attempt of a retry, because backoff spreads the retries of one outage over many.
func batchKey(j *messages.DelayedJob) string {
	parts := []string{j.Queue, j.Task, string(j.Kind), dlq.Normalize(j.Error), j.State, j.Limit, strconv.FormatBool(j.InStep)}
	if j.Kind != messages.KindRetry {
		parts = append(parts, j.Due.Format(localTime), strconv.Itoa(j.Attempt))
	}
	return key(parts...)
}

// newBatch returns the batch of at least one job.
func newBatch(name string, jobs []delayedMatch) *batch {
	slices.SortStableFunc(jobs, func(x, y delayedMatch) int { return x.Due.Compare(y.Due) })
	b := &batch{DelayedJob: jobs[0].DelayedJob, Name: name, LastDue: jobs[len(jobs)-1].Due, jobs: jobs}
	var texts []string
	var attempts []int
	for _, j := range jobs {
		texts = append(texts, j.Error)
		attempts = append(attempts, j.Attempt)
		b.Keys = append(b.Keys, j.Key)
	}
	b.LastError = dlq.Common(texts)
	b.Attempts = between(strconv.Itoa(slices.Min(attempts)), strconv.Itoa(slices.Max(attempts)))
	return b
}

// linkRetries sets AllRetries, so that one action can start the retries of a task although their errors differ.
func (r *delayedSnapshot) linkRetries() {
	byTask := map[string]*batch{}
	for _, b := range r.batches {
		if b.Kind == messages.KindRetry && b.State == "" && b.Limit == "" {
			k := key(b.Queue, b.Task)
			b.AllRetries = cmp.Or(byTask[k], &batch{DelayedJob: b.DelayedJob})
			b.AllRetries.Keys = append(b.AllRetries.Keys, b.Keys...)
			byTask[k] = b.AllRetries
		}
	}
}

// Total returns the number of jobs.
func (b *batch) Total() int64 { return int64(len(b.Keys)) }

// Counted returns the number and kind of the jobs, such as "3 retries".
func (b *batch) Counted() string { return counted(b.Kind, len(b.Keys)) }

// LimitText names the limit of jobs that wait in the job store.
func (b *batch) LimitText() string { return control.LimitText(b.Limit) }

func counted(kind messages.DelayKind, n int) string {
	return display.Number(n) + " " + kind.Noun(n)
}

// byKind returns a summary such as "2 retries, 25 tasks sent for later".
func (r *delayedSnapshot) byKind() string {
	var parts []string
	for _, kind := range messages.DelayKinds() {
		if n := r.kinds[kind]; n > 0 {
			parts = append(parts, counted(kind, n))
		}
	}
	return strings.Join(parts, ", ")
}

// delayedView is the data of the Delayed view: a page of the batches with their first jobs, or a page of the jobs of
// one batch.
type delayedView struct {
	snapshot
	Kinds  string
	Due    bool
	Next   *batch
	Chosen bool // the address names one batch
	Rows   []delayedRow
	Pager  pager
}

// delayedRow is a batch, or one of its jobs. Both have the same actions.
type delayedRow struct {
	*batch
	Frame   *frame
	Heading string // the day, set only on the first row of each day
	Pool    string // empty if no pool of this instance consumes the queue
	Jobs    []delayedRow
	Preview string // the arguments, in the row of a job
}

// Field returns the initial value of the time input.
func (row delayedRow) Field() string {
	return cmp.Or(row.Due, row.Frame.Now).In(row.Frame.Now.Location()).Format(localTime)
}

// More reports whether the row lists only some of its jobs.
func (row delayedRow) More() bool { return len(row.Jobs) < len(row.jobs) }

// with returns the row with these jobs of its batch. first is the position of the first one.
func (row delayedRow) with(first int, jobs []delayedMatch) delayedRow {
	for i, j := range jobs {
		name := fmt.Sprint(row.Name, "-", first+i)
		row.Jobs = append(row.Jobs, delayedRow{batch: newBatch(name, []delayedMatch{j}), Frame: row.Frame, Pool: row.Pool, Preview: j.Preview})
	}
	return row
}

func (p *Page) delayedJobs(f *frame, r *http.Request) any {
	f.Title = "Delayed"
	read := cmp.Or(p.delayed.Load(), &delayedSnapshot{})
	v := &delayedView{snapshot: read.snapshot, Kinds: read.byKind(), Due: read.due(f.Now)}
	if i := slices.IndexFunc(read.batches, func(b *batch) bool { return b.State == "" && b.Due.After(f.Now) }); i >= 0 {
		v.Next = read.batches[i]
	}
	pools := map[string]string{}
	for i := range f.Pools {
		pools[f.Pools[i].Queue] = f.Pools[i].Pool
	}
	rowOf := func(b *batch) delayedRow {
		return delayedRow{batch: b, Frame: f, Pool: pools[b.Queue], Heading: b.day(f.Now)}
	}
	var from, to int
	if chosen := r.FormValue("batch"); chosen != "" {
		v.Chosen = true
		if i := slices.IndexFunc(read.batches, func(b *batch) bool { return b.Name == chosen }); i >= 0 {
			b := read.batches[i]
			from, to, v.Pager = pageOf(r, "from", len(b.jobs), jobsPerPage)
			v.Rows = []delayedRow{rowOf(b).with(from, b.jobs[from:to])}
		}
		return v
	}
	from, to, v.Pager = pageOf(r, "from", len(read.batches), batchesPerPage)
	for i, b := range read.batches[from:to] {
		row := rowOf(b).with(0, b.jobs[:min(len(b.jobs), jobsPerBatch)])
		if i > 0 && read.batches[from+i-1].day(f.Now) == row.Heading {
			row.Heading = ""
		}
		v.Rows = append(v.Rows, row)
	}
	return v
}

func (b *batch) day(now time.Time) string {
	if b.Limit != "" {
		return "Waiting for a limit"
	}
	if b.Due.IsZero() {
		return "Due time unknown"
	}
	return display.Capital(day(b.Due, now))
}

func (p *Page) readDelayed(_ http.ResponseWriter, _ *http.Request) (_ string, err error) {
	read := &delayedSnapshot{kinds: map[messages.DelayKind]int{}}
	began := p.o.Now()
	byBatch := map[string][]delayedMatch{}
	read.Coverage, err = p.o.Messages.ReadDelayed(p.scans, func(d *broker.Delivery, j messages.DelayedJob) {
		name := batchKey(&j)
		byBatch[name] = append(byBatch[name], delayedMatch{DelayedJob: j, Preview: preview(d)})
		read.Total++
		read.kinds[j.Kind]++
	})
	if err != nil {
		return "", err
	}
	if read.Warning != "" {
		read.Failures = append(read.Failures, read.Warning)
	}
	for _, name := range slices.Sorted(maps.Keys(byBatch)) {
		read.batches = append(read.batches, newBatch(name, byBatch[name]))
	}
	read.linkRetries()
	sort.SliceStable(read.batches, func(i, j int) bool {
		a := read.batches[i].Due
		b := read.batches[j].Due
		return !a.IsZero() && (b.IsZero() || a.Before(b))
	})
	read.end(began, p.o.Now())
	p.delayed.Store(read)
	kept := weak.Make(read)
	time.AfterFunc(snapshotRetention, func() { p.delayed.CompareAndSwap(kept.Value(), nil) })
	return "", nil
}
