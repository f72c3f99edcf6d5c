package web

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// A task is failing when enough jobs have failed since its last success, the first at least this long ago.
const failingAfter = time.Minute

// taskRow is one row of the table of tasks.
type taskRow struct {
	jobrecord.TaskSummary
	Name         string
	FailingSince time.Time // zero unless the task is failing
	Takes, Took  string    // the means of Recent and Earlier, or ""

	Done, Failed         int64
	DoneBars, FailedBars string // SVG paths
	Hours                []taskHour
}

// taskHour is one bar of a task's chart.
type taskHour struct {
	X            int
	From, To     time.Time
	Done, Failed int64
}

func taskRowOf(name string, s jobrecord.TaskSummary, now time.Time) taskRow {
	row := taskRow{TaskSummary: s, Name: name, Takes: meanText(s.Recent), Took: meanText(s.Earlier)}
	if s.FailedJobs > 0 && s.FailedJobs >= s.FailedNeeded && now.Sub(s.FirstFailure) >= failingAfter {
		row.FailingSince = s.FirstFailure
	}
	return row
}

func meanText(all []time.Duration) string {
	if len(all) == 0 {
		return ""
	}
	var sum time.Duration
	for _, d := range all {
		sum += d
	}
	return display.Precise(sum / time.Duration(len(all)))
}

// Failing reports whether several jobs have failed since the task's last success.
func (r taskRow) Failing() bool { return !r.FailingSince.IsZero() }

// MayHaveFailedEarlier reports whether FailingSince is uncertain, because it comes from a sample of the records.
func (r taskRow) MayHaveFailedEarlier() bool {
	return r.FailingSince.Sub(r.LastHealthy()) > time.Minute
}

// Tone returns the CSS class of the row's icon.
func (r taskRow) Tone() string {
	switch {
	case r.Failing():
		return "bad"
	case r.LastHealthy().After(r.LastFailure):
		return "good"
	}
	return "idle"
}

// place returns the sort rank of a row.
func (r taskRow) place() int {
	switch {
	case r.Failing():
		return 0
	case !r.LastFailure.IsZero():
		return 1
	}
	return 2
}

func compareTasks(a, b taskRow) int { return cmp.Or(a.place()-b.place(), cmp.Compare(a.Name, b.Name)) }

func (r *taskRow) setHours(from time.Time, done, failed []int64) {
	var most int64
	for i := range done {
		most = max(most, done[i]+failed[i])
	}
	var doneBars, failedBars strings.Builder
	for i := range done {
		r.Done += done[i]
		r.Failed += failed[i]
		bar(&doneBars, i*step, done[i]+failed[i], most)
		bar(&failedBars, i*step, failed[i], most)
		if done[i]+failed[i] > 0 {
			start := from.Add(time.Duration(i) * time.Hour)
			r.Hours = append(r.Hours, taskHour{i * step, start, start.Add(time.Hour), done[i], failed[i]})
		}
	}
	r.DoneBars = doneBars.String()
	r.FailedBars = failedBars.String()
}

// TaskOf returns the row of the task that a warning is about, if the records show it as failing too.
func (v *overview) TaskOf(w warningView) *taskRow {
	if v.Tasks == nil {
		return nil
	}
	for i := range v.Tasks.Rows {
		if row := &v.Tasks.Rows[i]; row.Name == w.Task && row.Failing() {
			return row
		}
	}
	return nil
}

// addTasks adds the table of tasks. Warnings begin anew after a restart, so the records may know of a failing
// task while all pools seem healthy.
func (v *overview) addTasks(r *taskReport) {
	v.Tasks = r
	var failing []string
	for _, row := range r.Rows {
		if row.Failing() && (row.Retrying+row.StepRetries > 0 || r.At.Sub(row.LastFailure) < time.Hour) {
			failing = append(failing, clip.Text(row.Name, 60))
		}
	}
	n := len(failing)
	if n == 0 || v.Tone != "good" {
		return
	}
	v.Tone = "warn"
	v.Headline = display.Plural(n, "One task is", display.Number(n)+" tasks are") + " failing"
	if n <= 3 {
		v.Headline += ": " + strings.Join(failing, ", ")
	}
}

// taskNames returns the suggestions for the filter Task. It blocks for up to tasksWait.
func (p *Page) taskNames(ctx context.Context) []string {
	if p.o.Tasks == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tasksWait)
	defer cancel()
	names, _ := p.o.Tasks.TaskNames(ctx, time.UnixMilli(0)) // the filter works without suggestions
	return slices.Sorted(slices.Values(names[:min(len(names), maxTasksRead)]))
}
