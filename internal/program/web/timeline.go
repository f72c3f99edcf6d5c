package web

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

const (
	stepsPerPage = 100
	shownWaits   = 3
	// restPerStep slows down the refreshes of a job with many steps, because each one reads all of them.
	restPerStep = time.Millisecond
	// shortValue is the length of the longest value that a timeline shows without a click.
	shortValue = 100
)

// timeline is the data about the durable steps of one job.
type timeline struct {
	Rows  []stepRow // one page
	Pager pager

	Waits     []stepRow // the first steps that a waiting job waits for, on any page
	MoreWaits int64
}

type stepRow struct {
	jobstore.TimelineEntry
	Tone, Status string
	MemberPrefix string // for a gather: how the ids of its members begin, unless they are so long that they are hashed
}

func timelineOf(r *http.Request, v *jobView) (t timeline) {
	entries := jobstore.Timeline(v.Steps)
	from, to, pages := pageOf(r, "from", len(entries), stepsPerPage)
	t.Pager = pages
	for _, e := range entries[from:to] {
		t.Rows = append(t.Rows, stepRowOf(e, v))
	}
	for _, e := range entries {
		switch {
		case e.State != jobstore.StepWaiting || v.State != jobstore.Waiting:
		case len(t.Waits) < shownWaits:
			e.Name = awaitedName(e.StepKey, v.WaitsFor)
			t.Waits = append(t.Waits, stepRowOf(e, v))
		default:
			t.MoreWaits++
		}
	}
	return t
}

// awaitedName returns the name of an open wait without the number that a durable task has added to it.
func awaitedName(k jobstore.StepKey, waitsFor []jobstore.StepKey) string {
	switch {
	case k.Kind == durable.KindRetry:
		return k.Name[:max(strings.LastIndex(k.Name, "/"), 0)]
	case k.Kind == jobstore.StepSignal && len(waitsFor) > 0 && !slices.Contains(waitsFor, k):
		return strings.Join(durable.SignalNames(k.Name), " or ")
	}
	return k.Name
}

func stepRowOf(e jobstore.TimelineEntry, v *jobView) stepRow {
	row := stepRow{TimelineEntry: e}
	row.Tone, row.Status = stepStatus(e, v.State, v.Now)
	if parent := v.MessageID() + "/" + e.Name; e.Members > 0 && strings.HasPrefix(task.SentID(parent, e.Members), parent) {
		row.MemberPrefix = parent + "/"
	}
	return row
}

// stepStatus returns the CSS class and the text for the state of a step. The record of a wait stays as it
// is when its job is cancelled or fails.
func stepStatus(e jobstore.TimelineEntry, job jobstore.State, now time.Time) (class, text string) {
	switch {
	case e.State == durable.StateFailed:
		return "bad", "Failed"
	case e.State == durable.StateUnread:
		return "idle", "Unread"
	case e.State == jobstore.StepTimedOut:
		return "warn", "Timed out"
	case e.State == jobstore.StepDone && e.Kind == jobstore.StepSignal:
		return "good", "Received"
	case e.State == jobstore.StepDone:
		return "good", "Done"
	case job.Final():
		return "idle", "Not finished"
	case !e.Due.After(now):
		return "paused", "Due"
	case e.Kind == jobstore.StepSleep, e.Kind == durable.KindRetry:
		return "paused", "Ends in " + display.Brief(e.Due.Sub(now))
	}
	return "paused", "Times out in " + display.Brief(e.Due.Sub(now))
}

// Progress says how many members of a gather have ended.
func (s stepRow) Progress() string {
	return fmt.Sprintf("%s of %s ended", display.Number(s.Ended), display.Quantity(s.Members, "job"))
}

// Summary returns the beginning of the step's value. It leaves out the null of a function that returns nothing.
func (s stepRow) Summary() string {
	if string(s.Value) == "null" {
		return ""
	}
	return clip.Text(unescaped(string(s.Value)), shortValue)
}

// Long returns the indented value if Summary truncates it, and otherwise "".
func (s stepRow) Long() string {
	if len(unescaped(string(s.Value))) <= shortValue {
		return ""
	}
	return unescaped(indented(string(s.Value)))
}

// Omitted reports whether the step has a value that the record leaves out.
func (s stepRow) Omitted() bool {
	return s.Value == nil && s.State == jobstore.StepDone && (s.Kind == jobstore.StepFunction || s.Kind == jobstore.StepSignal)
}
