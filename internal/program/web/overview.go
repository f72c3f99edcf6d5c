package web

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// mostNotices limits the dead-letter notices, so that the table of pools stays visible.
const mostNotices = 5

// overview is the data of the start page, which shows whether any pool is stuck.
type overview struct {
	Tone, Headline, Rest string
	Warnings             warningList
	Notices              []deadNotice
	Rows                 []poolRow   // least healthy first
	Tasks                *taskReport // nil without a job store
}

// poolRow is a pool with the figures that the overview and the pool's view show.
type poolRow struct {
	*control.PoolWork
	Tone       string
	Chart      *chart
	Rate, Dead int64
	DeadKnown  bool
	AllQueued  control.Queued // unlike Queued, with the broker's queue
}

// deadNotice reports the dead letters that this instance has added to a pool in the last hour.
type deadNotice struct {
	Pool, Error string
	Letters     int64
	From, To    time.Time
}

func rowOf(f *frame, w *control.PoolWork) poolRow {
	dead, known := f.queues[deadQueueOf(w)]
	queued := new(control.QueuedCounter).Pool(w)
	return poolRow{w, poolTone(w, f.Warnings), chartOf(w.Hour, f.Now), int64(math.Round(w.PerMinute)), int64(dead.Ready), known && dead.Err == nil, queued}
}

// Backlog is the number of messages in the broker's queue, or 0 if that is not known.
func (r poolRow) Backlog() int64 {
	if r.Messages == nil {
		return 0
	}
	return int64(*r.Messages)
}

// Trend says when the pool's queue will be empty, or that it is growing. It is "" if neither is known.
func (r poolRow) Trend() string {
	if wait := emptyIn(r.PoolWork); wait > 0 {
		return "empty in about " + display.Span(wait)
	}
	if before, after := lastMinute(r.PoolWork); 0 < before.Messages && before.Messages < after.Messages && after.Messages <= r.Backlog() {
		return "growing"
	}
	return ""
}

// LimitEstimate says how long the jobs that wait for a limit in the job store will take, or is "" if that is unknown.
func (r poolRow) LimitEstimate() string {
	before, after := lastMinute(r.PoolWork)
	if wait := timeLeft(r.PoolWork, before.Stored, after.Stored, r.PoolWork.Backlog.Total()); wait > 0 {
		return "about " + display.Span(wait) + " left"
	}
	return ""
}

// ShortAdvice returns the first sentence of the advice. The pool's view has all of it.
func (r poolRow) ShortAdvice() string {
	first, _, _ := strings.Cut(r.Advice, ". ")
	return sentence(first)
}

// healthy reports whether neither the pool's condition nor a warning needs attention.
func (r poolRow) healthy() bool { return r.Tone == "good" || r.Tone == "idle" }

// place returns the sort rank of a row. All healthy pools have the same rank, because they often
// switch between idle and busy, and rows must not move under the mouse pointer.
func (r poolRow) place() int {
	if r.healthy() {
		return control.Idle.Rank()
	}
	return min(r.Condition.Rank(), control.Busy.Rank())
}

func (p *Page) overview(f *frame, r *http.Request) any {
	v := &overview{Warnings: listWarnings(r, f.Warnings, func(warningView) bool { return true })}
	for _, w := range f.ListedPools() {
		v.Rows = append(v.Rows, rowOf(f, w))
	}
	slices.SortStableFunc(v.Rows, func(a, b poolRow) int { return a.place() - b.place() })
	var queued control.QueuedCounter
	for i := range v.Rows {
		v.Rows[i].AllQueued = queued.Pool(v.Rows[i].PoolWork)
	}
	v.Tone, v.Headline, v.Rest = headline(&f.Work, v.Rows)
	if f.OnlySends {
		v.adaptToSender(&f.Work)
	}
	if p.o.Tasks != nil {
		v.addTasks(p.tasks.latest())
		f.coming = f.coming || !v.Tasks.Counted && v.Tasks.Err == nil
	}
	f.Title = v.Headline
	for _, row := range v.Rows {
		// If the dead-letter queue is empty, somebody has already handled the dead letters.
		if n := deadNoticeOf(row); n.Letters > 0 && row.Dead > 0 && len(v.Notices) < mostNotices {
			n.Error = p.lastDeadLetter(row.Pool)
			v.Notices = append(v.Notices, n)
		}
	}
	return v
}

// adaptToSender replaces the headlines that are about the pools of this instance.
func (v *overview) adaptToSender(w *control.Work) {
	switch {
	case w.Connected.IsZero():
		v.Rest = "The state of the workers is unknown."
	case len(w.Troubles) > 0 && v.Tone != "bad":
		v.Tone = "warn"
		v.Headline = display.Plural(int64(len(w.Troubles)), "A problem needs", "Several problems need") + " attention"
		v.Rest = ""
	}
}

// headline describes the least healthy pools. rows must be sorted with those first.
func headline(w *control.Work, rows []poolRow) (class, head, rest string) {
	switch {
	case len(rows) == 0:
		return "bad", "No pool responds", ""
	case w.Connected.IsZero():
		return "bad", "The broker is unreachable", "No pool of this instance receives jobs."
	case rows[0].Condition.Rank() >= control.Busy.Rank():
		return headlineOfWorking(w, rows)
	}
	worst := rows[0].Condition
	var names []string
	var healthy int64
	for _, row := range rows {
		if row.healthy() {
			healthy++
		} else if row.Condition == worst {
			names = append(names, row.Pool)
		}
	}
	n := int64(len(names))
	head = display.Plural(n, "One pool is ", display.Number(n)+" pools are ") + strings.ToLower(worst.Word())
	if n <= 3 {
		head += ": " + strings.Join(names, ", ")
	}
	if class = tone(worst); class != "bad" && len(w.Warnings) > 0 {
		class = "warn"
	}
	return class, head, others(int64(len(rows))-n-healthy, healthy)
}

// headlineOfWorking is the headline when all pools are busy, working or idle.
func headlineOfWorking(w *control.Work, rows []poolRow) (class, head, rest string) {
	if n := int64(len(w.Warnings)); n > 0 {
		return "warn", display.Plural(n, "One warning needs", display.Number(n)+" warnings need") + " attention", ""
	}
	head = fmt.Sprintf("All %d pools are healthy", len(rows))
	switch len(rows) {
	case 1:
		head = "The pool " + rows[0].Pool + " is healthy"
	case 2:
		head = "Both pools are healthy"
	}
	if len(w.Troubles) > 0 {
		return "warn", "This instance needs attention", head + "."
	}
	return "good", head, ""
}

// others summarises the pools that the headline does not name.
func others(unhealthy, healthy int64) (text string) {
	if unhealthy > 0 {
		text = display.Plural(unhealthy, "One more needs", display.Number(unhealthy)+" more need") + " attention. "
	}
	if healthy > 0 {
		text += "The other " + display.Plural(healthy, "one is healthy.", display.Number(healthy)+" are healthy.")
	}
	return strings.TrimSpace(text)
}

func deadNoticeOf(row poolRow) deadNotice {
	n := deadNotice{Pool: row.Pool}
	for _, m := range row.Hour {
		if n.Letters == 0 {
			n.From = m.Start
		}
		n.Letters += m.Failed + m.Undelivered
		if m.Failed+m.Undelivered > 0 {
			n.To = m.Start
		}
	}
	return n
}

// lastDeadLetter is the error of the pool's newest dead letter. It comes from the log, so that no
// message has to be read.
func (p *Page) lastDeadLetter(pool string) string {
	for _, e := range slices.Backward(p.o.Source.Logs.After(0)) {
		isDeadLetter := e.Message == "dead-lettering a message" || e.Message == "dead-lettering a job that a task has sent"
		if !isDeadLetter || !slices.Contains(e.Attrs, control.Attr{Key: "pool", Value: pool}) {
			continue
		}
		if slices.ContainsFunc(e.Attrs, func(a control.Attr) bool { return a.Key == "reason" && !job.IsFailure(fmt.Sprint(a.Value)) }) {
			continue
		}
		for _, a := range e.Attrs {
			if a.Key == "err" {
				return fmt.Sprint(a.Value)
			}
		}
	}
	return ""
}
