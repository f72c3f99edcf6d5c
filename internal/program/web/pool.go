package web

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

const mostEvents = 12

// poolView is the data of the view of one pool.
type poolView struct {
	poolRow
	Warnings warningList
	Each     int64 // the number of workers in each replica, or its maximum
	Stages   []stage
	Parts    []treeRow
	Pager    pager
	Events   []eventRow
}

// stage is one step on the path of a job: broker, queue, workers or tasks.
type stage struct {
	at               control.Stage
	Name, Text, Tone string
}

// eventRow is an event, merged with similar events that came just before it.
type eventRow struct {
	Time            time.Time
	ID, What, Error string
	More            int64
}

func (p *Page) pool(f *frame, r *http.Request) any {
	f.Title = r.FormValue("name")
	w := f.pool(f.Title)
	if w == nil {
		f.status = http.StatusNotFound
		return nil
	}
	f.Title += ": " + w.Condition.Word()
	v := &poolView{poolRow: rowOf(f, w), Each: cmp.Or(w.MaxSize, w.Size) / int64(len(w.Nodes)), Stages: stages(f, w), Events: eventRows(p.o.Source.Events.About(w.Pool))}
	v.Warnings = listWarnings(r, f.Warnings, func(one warningView) bool { return one.concerns(w) })
	v.Parts, v.Pager = p.treeRows(w, r)
	return v
}

// tasksOf returns the running tasks of a pool, oldest first.
func (p *Page) tasksOf(pool string) []control.Task {
	all, _ := p.o.Source.Tasks() // the overview reports a replica that does not answer
	tasks := slices.DeleteFunc(all, func(t control.Task) bool { return t.Pool != pool })
	sort.Slice(tasks, func(a, b int) bool { return tasks[a].Since.Before(tasks[b].Since) })
	return tasks
}

func stages(f *frame, w *control.PoolWork) []stage {
	all := []stage{
		{at: control.AtBroker, Name: "Broker", Text: atBroker(f)},
		{at: control.AtQueue, Name: "Queue", Text: atQueue(w)},
		{at: control.AtWorkers, Name: "Workers", Text: atWorkers(w)},
		{at: control.AtTasks, Name: "Jobs", Text: atTasks(w, f.Now)},
	}
	class := "good"
	for i := range all {
		s := &all[i]
		s.Tone = class
		if s.at != w.StopsAt {
			continue
		}
		if s.Tone = tone(w.Condition); s.Tone != "warn" {
			class = "idle" // no job reaches the later stages
		}
	}
	return all
}

func atBroker(f *frame) string {
	switch {
	case f.Connected.IsZero():
		return "Unreachable."
	case f.Asked.IsZero():
		return "Connected. It has not reported the length of the queue yet."
	}
	return "Connected. It reported the length of the queue " + display.Span(max(f.Now.Sub(f.Asked), time.Second)) + " ago."
}

func atWorkers(w *control.PoolWork) string {
	text := fmt.Sprintf("%s of %s %s up on this instance.", display.Number(w.Workers), display.Number(w.Size), display.Plural(w.Workers, "is", "are"))
	if w.MaxSize > 0 {
		text += fmt.Sprintf(" It is autoscaled between %s and %s.", display.Number(w.MinSize), display.Number(w.MaxSize))
	}
	return text
}

// atQueue uses the broker's figures only. Arrivals cannot be derived from them, because this
// instance does not know how many tasks the others have taken.
func atQueue(w *control.PoolWork) string {
	switch {
	case w.Messages == nil:
		return "Its length is unknown."
	case *w.Messages == 0:
		return "Empty."
	}
	n := int64(*w.Messages)
	text := display.Quantity(n, "job") + display.Plural(n, " waits", " wait") + " in the queue that all instances share."
	before, after := lastMinute(w)
	switch change := after.Messages - before.Messages; {
	case change > 0:
		text += " It grew by " + display.Number(change) + " in the last minute."
	case change < 0:
		text += " It shrank by " + display.Number(-change) + " in the last minute."
	}
	if wait := emptyIn(w); wait > 0 {
		text += " Empty in about " + display.Span(wait) + "."
	}
	return text
}

// lastMinute returns the last complete minute and the one before it, or zeros.
func lastMinute(w *control.PoolWork) (before, after control.Minute) {
	last := len(w.Hour) - 2
	if last < 1 || w.Hour[last].Start.Sub(w.Hour[last-1].Start) != time.Minute {
		return before, after
	}
	return w.Hour[last-1], w.Hour[last]
}

// emptyIn estimates when the queue will be empty, or returns 0.
func emptyIn(w *control.PoolWork) time.Duration {
	if w.Messages == nil {
		return 0
	}
	before, after := lastMinute(w)
	return timeLeft(w, before.Messages, after.Messages, int64(*w.Messages))
}

// timeLeft estimates when a number of waiting jobs will reach 0, from its values before and after the last complete
// minute, or returns 0. Its change includes new jobs and the work of other instances.
func timeLeft(w *control.PoolWork, before, after, now int64) time.Duration {
	halted := w.Condition == control.Paused || w.Condition == control.Stuck || w.Condition == control.Stopped
	if halted || after >= before || now >= before {
		return 0
	}
	const year = 365 * 24 * 60 // minutes; keeps a Duration from overflowing
	return time.Duration(min(float64(now)/float64(before-after), year) * float64(time.Minute))
}

func atTasks(w *control.PoolWork, now time.Time) string {
	text := display.Number(w.Running) + display.Plural(w.Running, " is", " are") + " running on this instance"
	if w.Running == 0 {
		text = "None is running on this instance"
	}
	switch {
	case w.LastFinished.IsZero():
		return text + ", and none has finished yet."
	case w.Condition == control.Stuck:
		return fmt.Sprintf("%s, and none has finished since %s. They usually take %s.", text, display.Clock(w.LastFinished, now), display.Span(w.Usual))
	}
	return text + ". They usually take " + display.Span(w.Usual) + "."
}

// eventRows returns the latest events, newest first. Similar events within a minute, such as many
// workers starting, share one row.
func eventRows(events []control.Event) (all []eventRow) {
	words := map[string]string{
		"backoff": "is waiting to restart", "killed": "was killed", "abandoned": "did not stop and was abandoned",
		"parked": "was parked after too many restarts", "resumed": "has recovered", "added": "was added", "removed": "was removed", "consuming": "started consuming",
		"not_consuming": "stopped consuming", "suspended": "was paused", "draining": "is shutting down", "limited": "got new watermarks",
		"starved": "receives no jobs although some are waiting", "flowing": "receives jobs again", "task_old": "has a very old job",
	}
	for _, e := range slices.Backward(events) {
		h := eventRow{Time: e.Time, ID: e.ID, What: cmp.Or(words[string(e.Type)], strings.ReplaceAll(string(e.Type), "_", " ")), Error: e.Error}
		switch n := len(all); {
		case e.Type == "gave_up": // skipped: the next event repeats its error
		case n > 0 && all[n-1].What == h.What && all[n-1].Error == h.Error && all[n-1].Time.Sub(h.Time) < time.Minute:
			all[n-1].More++
		case n == mostEvents:
			return all
		default:
			all = append(all, h)
		}
	}
	return all
}

// pager describes one page of a long list, with links to the previous and next pages.
type pager struct {
	First, Last, Total int64 // counted from 1
	Previous, Next     string
}

// pageOf returns the index range of the requested page. The query parameter holds its first index.
func pageOf(r *http.Request, parameter string, total, size int) (from, to int, p pager) {
	from, _ = strconv.Atoi(r.FormValue(parameter))
	from = max(0, min(from, total-1)) / size * size
	to = min(from+size, total)
	link := func(n int) string {
		if n < 0 || n >= total {
			return ""
		}
		q := r.URL.Query()
		q.Set(parameter, strconv.Itoa(n))
		return "?" + q.Encode()
	}
	return from, to, pager{int64(from + 1), int64(to), int64(total), link(from - size), link(to)}
}
