package page

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/serve/health"
	"github.com/magne-actors/magne-actors/internal/control"
)

// mostNotices keeps the pools in sight when much is wrong.
const mostNotices = 5

// overview answers "is the queue stuck?".
type overview struct {
	Tone, Headline, Rest string
	Notices              []notice
	Rows                 []poolRow // the worst first
}

// poolRow is a pool with what both views show of it.
type poolRow struct {
	*control.PoolWork
	Chart      *chart
	Rate, Dead int64
	DeadKnown  bool
}

// notice is something that needs attention, with its cause.
type notice struct {
	Kind string // which sentence of the template
	*control.PoolWork
	Task, For string // of tasks that hang

	Letters  int64 // dead ones, of the last hour
	From, To time.Time
	Error    string
}

func rowOf(f *frame, w *control.PoolWork) poolRow {
	dead, known := f.queues[deadQueueOf(w)]
	return poolRow{w, chartOf(w.Hour, f.Now), int64(math.Round(w.PerMinute)), int64(dead.Ready), known && dead.Err == nil}
}

func (p *Page) overview(f *frame, _ *http.Request) any {
	sort.SliceStable(f.Pools, func(a, b int) bool { return place(f.Pools[a].Condition) < place(f.Pools[b].Condition) })
	v := &overview{}
	v.Tone, v.Headline, v.Rest = headline(&f.Work)
	f.Title = v.Headline
	for i := range f.Pools {
		row := rowOf(f, &f.Pools[i])
		v.Rows = append(v.Rows, row)
		if len(v.Notices) < mostNotices && !f.Connected.IsZero() {
			v.Notices = append(v.Notices, p.notices(row, f.Now)...)
		}
	}
	return v
}

// place is where a pool stands. Those that do their work keep their order: they go from idle
// to busy and back all the time, and rows must not jump under the pointer.
func place(c control.Condition) int { return min(c.Rank(), control.Busy.Rank()) }

// headline is about the worst of the pools, which come first.
func headline(w *control.Work) (class, head, rest string) {
	switch {
	case len(w.Pools) == 0:
		return "bad", "No pool answers", ""
	case w.Connected.IsZero():
		return "bad", "The broker does not answer", "No pool gets tasks."
	}
	worst := w.Pools[0].Condition
	var names []string
	var well int64
	for i := range w.Pools {
		if p := &w.Pools[i]; p.Condition.Rank() >= control.Busy.Rank() {
			well++
		} else if p.Condition == worst {
			names = append(names, p.Pool)
		}
	}
	if len(names) == 0 {
		return allWell(w)
	}
	n := int64(len(names))
	head = verb(n, "One pool is ", health.Number(n)+" pools are ") + strings.ToLower(worst.Word())
	if n <= 3 {
		head += ": " + strings.Join(names, ", ")
	}
	return tone(worst), head, others(int64(len(w.Pools))-n-well, well)
}

func allWell(w *control.Work) (class, head, rest string) {
	switch head = fmt.Sprintf("All %d pools do their work", len(w.Pools)); len(w.Pools) {
	case 1:
		head = "The pool " + w.Pools[0].Pool + " does its work"
	case 2:
		head = "Both pools do their work"
	}
	if len(w.Troubles) > 0 {
		return "warn", "The instance needs attention", head + "."
	}
	return "good", head, ""
}

// others is about the pools that the headline does not name.
func others(unwell, well int64) (text string) {
	if unwell > 0 {
		text = verb(unwell, "One more needs", health.Number(unwell)+" more need") + " a look. "
	}
	if well > 0 {
		text += "The other " + verb(well, "one does its work.", health.Number(well)+" do their work.")
	}
	return strings.TrimSpace(text)
}

func (p *Page) notices(row poolRow, now time.Time) (all []notice) {
	switch {
	case row.Condition == control.Stuck && row.StopsAt == control.AtTasks && row.Running > 0:
		all = append(all, hanging(row.PoolWork, p.tasksOf(row.Pool), now))
	case tone(row.Condition) == "bad":
		all = append(all, notice{Kind: "still", PoolWork: row.PoolWork, Error: p.lastFailure(row.Pool, now)})
	case row.Condition == control.Behind:
		all = append(all, notice{Kind: "behind", PoolWork: row.PoolWork})
	}
	dead := notice{Kind: "dead", PoolWork: row.PoolWork}
	for _, m := range row.Hour {
		if dead.Letters == 0 {
			dead.From = m.Start
		}
		if dead.Letters += m.Failed; m.Failed > 0 {
			dead.To = m.Start
		}
	}
	if dead.Letters > 0 && row.Dead > 0 { // or somebody has seen to them
		dead.Error = p.lastDeadLetter(row.Pool)
		all = append(all, dead)
	}
	return all
}

// hanging says in which task the workers are, if it is the same for all, and for how long.
func hanging(w *control.PoolWork, tasks []control.Task, now time.Time) notice {
	if len(tasks) == 0 {
		return notice{Kind: "still", PoolWork: w}
	}
	n := notice{Kind: "hanging", PoolWork: w, Task: tasks[0].Name}
	n.For = between(health.Span(now.Sub(tasks[len(tasks)-1].Since)), health.Span(now.Sub(tasks[0].Since)))
	for i := range tasks {
		if tasks[i].Name != n.Task {
			n.Task = ""
		}
	}
	return n
}

// lastFailure is the newest error of the last hour in a pool's part of the tree.
func (p *Page) lastFailure(pool string, now time.Time) string {
	for _, e := range slices.Backward(p.o.Source.Events.About(pool)) {
		if e.Type == "failed" && e.Error != "" && now.Sub(e.Time) < time.Hour {
			return e.Error
		}
	}
	return ""
}

// lastDeadLetter is the error of the newest one as the log has it, for which no letter is taken.
func (p *Page) lastDeadLetter(pool string) string {
	for _, e := range slices.Backward(p.o.Source.Logs.After(0)) {
		if e.Message != "dead-lettering a message" || !slices.Contains(e.Attrs, control.Attr{Key: "pool", Value: pool}) {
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
