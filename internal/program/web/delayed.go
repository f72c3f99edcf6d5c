package web

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
	"weak"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

const (
	batchesPerPage = 50
	// localTime is the format of an HTML datetime-local input.
	localTime = "2006-01-02T15:04"
)

type delayedSnapshot struct {
	snapshot
	batches []*batch          // sorted by due time
	byKey   map[string]*batch // also has those in batch.AllRetries
	kinds   map[messages.DelayKind]int
}

// batch groups the jobs that have the same batchKey.
type batch struct {
	messages.DelayedJob // the job that is due first
	Key, Preview        string
	LastError           string // what the jobs' errors have in common
	LastDue             time.Time
	Attempts            string // such as "3" or "3 to 7"
	AllRetries          *batch // all retries of the task in this queue; nil for other jobs
	tasks               []messages.DelayedJob
}

// batchKey ignores the time and the attempt of a retry, because backoff spreads the retries of one outage over many.
func batchKey(j *messages.DelayedJob) string {
	parts := []string{j.Queue, j.Task, string(j.Kind), dlq.Normalize(j.Error), j.State, j.Limit}
	if j.Kind != messages.KindRetry {
		parts = append(parts, j.Due.Format(localTime), strconv.Itoa(j.Attempt))
	}
	return key(parts...)
}

// summarize sets the fields that describe all jobs of the batch.
func (b *batch) summarize() {
	var texts []string
	var attempts []int
	for _, j := range b.tasks {
		texts = append(texts, j.Error)
		attempts = append(attempts, j.Attempt)
	}
	byDue := func(x, y messages.DelayedJob) int { return x.Due.Compare(y.Due) }
	b.DelayedJob = slices.MinFunc(b.tasks, byDue)
	b.LastDue = slices.MaxFunc(b.tasks, byDue).Due
	b.LastError = dlq.Common(texts)
	b.Attempts = between(strconv.Itoa(slices.Min(attempts)), strconv.Itoa(slices.Max(attempts)))
}

// linkRetries sets AllRetries, so that one action can start the retries of a task although their errors differ.
func (r *delayedSnapshot) linkRetries() {
	byTask := map[string][]*batch{}
	for _, b := range r.batches {
		if b.Kind == messages.KindRetry && b.State == "" && b.Limit == "" {
			k := key(b.Queue, b.Task)
			byTask[k] = append(byTask[k], b)
		}
	}
	for k, batches := range byTask {
		all := &batch{DelayedJob: batches[0].DelayedJob, Key: k}
		for _, b := range batches {
			all.tasks = append(all.tasks, b.tasks...)
			b.AllRetries = all
		}
		r.byKey[k] = all
	}
}

// Total returns the number of jobs.
func (b *batch) Total() int64 { return int64(len(b.tasks)) }

// Counted returns the number and kind of the jobs, such as "3 retries".
func (b *batch) Counted() string { return counted(b.Kind, len(b.tasks)) }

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

type delayedView struct {
	snapshot
	Kinds string
	Due   bool
	Next  *batch
	Rows  []delayedRow
	Pager pager
}

type delayedRow struct {
	*batch
	Heading string // the day, set only on the first row of each day
	Pool    string // empty if no pool of this instance consumes the queue
	Field   string // the initial value of the reschedule form's time input
}

func (p *Page) delayedJobs(f *frame, r *http.Request) any {
	f.Title = "Delayed"
	read := cmp.Or(p.delayed.Load(), &delayedSnapshot{})
	from, to, pages := pageOf(r, "from", len(read.batches), batchesPerPage)
	v := &delayedView{snapshot: read.snapshot, Kinds: read.byKind(), Due: read.due(r, f.Now), Pager: pages}
	for _, b := range read.batches {
		if v.Next == nil && b.State == "" && b.Due.After(f.Now) {
			v.Next = b
		}
	}
	pools := map[string]string{}
	above := ""
	for i := range f.Pools {
		pools[f.Pools[i].Queue] = f.Pools[i].Pool
	}
	for _, b := range read.batches[from:to] {
		row := delayedRow{batch: b, Pool: pools[b.Queue], Field: cmp.Or(b.Due, f.Now).In(f.Now.Location()).Format(localTime)}
		if heading := b.day(f.Now); heading != above {
			row.Heading = heading
			above = heading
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
	read := &delayedSnapshot{kinds: map[messages.DelayKind]int{}, byKey: map[string]*batch{}}
	read.Coverage, err = p.o.Messages.ReadDelayed(p.scans, func(d *broker.Delivery, t messages.DelayedJob) {
		k := batchKey(&t)
		b := read.byKey[k]
		if b == nil {
			b = &batch{Key: k, Preview: preview(d)}
			read.byKey[k] = b
			read.batches = append(read.batches, b)
		}
		b.tasks = append(b.tasks, t)
		read.Total++
		read.kinds[t.Kind]++
	})
	if err != nil {
		return "", err
	}
	if read.Warning != "" {
		read.Failures = append(read.Failures, read.Warning)
	}
	for _, b := range read.batches {
		b.summarize()
	}
	read.linkRetries()
	sort.SliceStable(read.batches, func(i, j int) bool {
		a := read.batches[i].Due
		b := read.batches[j].Due
		return !a.IsZero() && (b.IsZero() || a.Before(b))
	})
	read.At = p.o.Now()
	p.delayed.Store(read)
	kept := weak.Make(read)
	time.AfterFunc(snapshotRetention, func() { p.delayed.CompareAndSwap(kept.Value(), nil) })
	return "", nil
}

func (p *Page) cancelDelayed(w http.ResponseWriter, r *http.Request) (string, error) {
	return p.changeDelayed(w, r, "Deleted", func(tasks []messages.DelayedJob) (int, error) { return p.o.Messages.Cancel(p.scans, tasks) })
}

func (p *Page) reschedule(w http.ResponseWriter, r *http.Request) (string, error) {
	now := p.o.Now()
	due, err := time.ParseInLocation(localTime, r.PostFormValue("at"), now.Location())
	switch {
	case r.PostForm.Has("now"):
		due = now
	case err != nil:
		return "", errors.New("that is not a valid time: enter a day, an hour and a minute")
	case due.Before(now):
		return "", errors.New("that time is in the past: choose a later one, or “Start now”")
	case due.Sub(now) > delayqueue.MaxDelay:
		return "", errors.New("a job can wait for 366 days at most")
	}
	return p.changeDelayed(w, r, "Rescheduled", func(tasks []messages.DelayedJob) (int, error) {
		hasOtherTime := func(j messages.DelayedJob) bool { return !j.Due.Truncate(time.Minute).Equal(due) }
		if !slices.ContainsFunc(tasks, hasOtherTime) {
			return 0, errors.New("they are already due at that time: choose another one")
		}
		return p.o.Messages.Reschedule(p.scans, tasks, due)
	})
}

// changeDelayed applies do to the jobs of one row, but only if their number is still the one that the
// user confirmed. It starts retries up to that number.
func (p *Page) changeDelayed(w http.ResponseWriter, r *http.Request, did string, do func([]messages.DelayedJob) (int, error)) (string, error) {
	b := cmp.Or(p.delayed.Load(), &delayedSnapshot{}).byKey[r.PostFormValue("batch")]
	count, _ := strconv.Atoi(r.PostFormValue("count"))
	if b != nil && b.Kind == messages.KindRetry && r.PostForm.Has("now") && count > 0 { // retries come and go all the time
		count = min(count, len(b.tasks))
		b = &batch{DelayedJob: b.DelayedJob, tasks: b.tasks[:count]}
	}
	if b == nil || len(b.tasks) != count {
		return "", errors.New("these jobs have changed since they were shown, so nothing was done: read them again")
	}
	n, err := do(b.tasks)
	if _, unread := p.readDelayed(w, r); unread != nil && n > 0 {
		p.delayed.Store(nil) // the old snapshot lists jobs that are gone
	}
	return outcome(did, n, len(b.tasks), b.Counted(), err)
}
