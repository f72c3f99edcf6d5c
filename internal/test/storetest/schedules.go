package storetest

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/storedschedule"
	"github.com/magne-actors/magne-actors/task"
)

// This file tests the stored schedules. A test cannot set PostgreSQL's clock, so it moves the times in the rows.

const year = 366 * 24 * time.Hour

// scheduler is a Service whose broker confirms every job.
type scheduler struct {
	*storedschedule.Service
	t    *testing.T
	sent chan *broker.Publication
}

func newScheduler(t *testing.T, db *sql.DB) scheduler {
	s := scheduler{t: t, sent: make(chan *broker.Publication, 5000)}
	s.Service = &storedschedule.Service{
		Store: Start(t, db, jobstore.Options{}),
		Publish: func(_ context.Context, all []*broker.Publication, done func([]error)) {
			for _, p := range all {
				s.sent <- p
			}
			done(make([]error, len(all)))
		},
		Sends: func() bool { return true },
		// Goroutines: Run waits for them, and a panic ends the test.
		Go:  func(f func(), _ func(error)) { go f() },
		Log: slog.New(slog.DiscardHandler),
	}
	return s
}

// using returns another instance with the same broker.
func (s scheduler) using(records storedschedule.Store) scheduler {
	s.Service = &storedschedule.Service{Store: records, Publish: s.Publish, Sends: s.Sends, Go: s.Go, Log: s.Log}
	return s
}

// start runs loops until the function that it returns is called.
func (s scheduler) start(loops ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	for _, loop := range loops {
		running.Go(func() { loop(ctx) })
	}
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return stop
}

func yearly(name, argument string) storedschedule.Change {
	return storedschedule.Change{Name: name, Definition: &task.Schedule{Task: "t", Queue: "q", Every: year, Args: json.RawMessage(`["` + argument + `"]`)}}
}

func deletion(name string) storedschedule.Change {
	return storedschedule.Change{Name: name, Delete: true}
}

// set repeats its request as a client does.
func (s scheduler) set(c storedschedule.Change) {
	s.t.Helper()
	for {
		if c.Revision = Must(s.Set(s.t.Context(), c))(s.t).Revision; c.Revision == "" {
			return
		}
	}
}

// names returns a page of at most two names, followed by the page's Next.
func (s scheduler) names(q fleet.ScheduleQuery) string {
	s.t.Helper()
	page := Must(storedschedule.List(s.t.Context(), s.Store, q, 2))(s.t)
	var names []string
	for i := range page.Schedules {
		names = append(names, page.Schedules[i].Name)
	}
	return strings.Join(names, " ") + ";" + page.Next
}

func (s scheduler) next() *broker.Publication {
	s.t.Helper()
	select {
	case p := <-s.sent:
		return p
	case <-Context(s.t).Done():
		s.t.Fatal("no job was sent")
		return nil
	}
}

// makeDue makes one run of each yearly schedule due.
func makeDue(t *testing.T, db *sql.DB) {
	t.Helper()
	Exec(t, db, fmt.Sprintf("UPDATE magne_schedule SET done = done - %d, due = 1", year.Milliseconds()))
}

func testChangeSendsTheDueRunFirst(t *testing.T, db *sql.DB) {
	s := newScheduler(t, db)
	s.set(yearly("a", "old"))
	makeDue(t, db)
	reserved := Must(s.Store.ReserveSchedules(t.Context(), nil))(t) // by an instance that then freezes
	Want(t, "reserved rows", len(reserved), 1)
	s.set(yearly("a", "new"))
	Want(t, "jobs", len(s.sent), 1)
	Want(t, "the job has the old arguments", strings.Contains(string(s.next().Body), "old"), true)

	reserved[0].Due = 1
	Want(t, "error", s.Store.AdvanceSchedules(t.Context(), reserved), nil)
	Want(t, "due rows after the frozen instance's write", len(Must(s.Store.ReserveSchedules(t.Context(), nil))(t)), 0)
}

// crashing ends before it has written a change.
type crashing struct{ storedschedule.Store }

func (crashing) WriteSchedule(context.Context, jobrecord.Schedule) (bool, error) {
	return false, context.Canceled
}

// slow has read a row some time ago.
type slow struct {
	storedschedule.Store
	read jobrecord.Schedule
}

func (s slow) Schedule(context.Context, string) (jobrecord.Schedule, error) { return s.read, nil }

func testSlowChangeOfASchedule(t *testing.T, db *sql.DB) {
	s := newScheduler(t, db)
	s.set(yearly("a", "old"))
	makeDue(t, db)
	early := Must(s.Store.Schedule(t.Context(), "a"))(t)
	early.Now = early.Done // no run was due then

	first := deletion("a")
	second := yearly("a", "new")
	first.Revision = fmt.Sprint(early.Revision)
	second.Revision = first.Revision
	_, err := s.using(crashing{s.Store}).Set(t.Context(), first)
	WantError(t, err, "canceled")
	Want(t, "jobs", len(s.sent), 1)
	reply := Must(s.using(slow{s.Store, early}).Set(t.Context(), second))(t)
	Want(t, "the slow change has redefined the run that was sent", reply.Schedule != nil, false)
}

func testLateRequestForASchedule(t *testing.T, db *sql.DB) {
	s := newScheduler(t, db)
	late := func(request, later storedschedule.Change) {
		request.Revision = Must(s.Set(t.Context(), request))(t).Revision
		s.set(later)
		Must(s.Set(t.Context(), request))(t)
	}
	for _, what := range []string{"without a row", "with the row of a deleted schedule"} {
		late(yearly("a", "late"), deletion("a"))
		Want(t, "schedules "+what, s.names(fleet.ScheduleQuery{}), ";")
	}
	s.set(yearly("a", "same"))
	late(deletion("a"), yearly("a", "same"))
	Want(t, "schedules after a call that changes nothing", s.names(fleet.ScheduleQuery{}), "a;")
}

func testSweepOfSchedules(t *testing.T, db *sql.DB) {
	s := newScheduler(t, db)
	often := yearly("ahead", "")
	often.Definition.Every = time.Second
	for _, c := range []storedschedule.Change{often, yearly("healthy", ""), deletion("old"), deletion("recent")} {
		s.set(c)
	}
	Exec(t, db, fmt.Sprintf("UPDATE magne_schedule SET done = done + %d, due = due + %[1]d WHERE name = 'ahead'", year.Milliseconds()))
	Exec(t, db, fmt.Sprintf("UPDATE magne_schedule SET done = done - %d WHERE name IN ('old', 'healthy')", (25*time.Hour).Milliseconds()))
	stop := s.start(s.Run, s.Watch)
	Want(t, "the schedule that was a year ahead of the clock runs", strings.HasPrefix(s.next().MessageID, "ahead/"), true)
	stop()
	Want(t, "error", s.Store.SweepSchedules(t.Context(), time.Hour), nil) // Watch may have been stopped halfway
	Want(t, "rows", CountRows(t, db, "magne_schedule"), 3)
	Want(t, "revision of the old deletion", Must(s.Store.Schedule(t.Context(), "old"))(t).Revision, 0)
}

func testListSchedules(t *testing.T, db *sql.DB) {
	s := newScheduler(t, db)
	for _, name := range []string{"a/2", "a/1", "a/3", "a_", "aa", "A/1", "a/gone"} {
		s.set(yearly(name, ""))
	}
	s.set(deletion("a/gone"))
	Exec(t, db, "UPDATE magne_schedule SET error = 'full' WHERE name IN ('a/3', 'aa')")
	for q, want := range map[fleet.ScheduleQuery]string{
		{}:                           "A/1 a/1;a/1",
		{Prefix: "a/"}:               "a/1 a/2;a/2",
		{Prefix: "a/", After: "a/2"}: "a/3;",
		{Prefix: "a_"}:               "a_;",
		{Prefix: "%"}:                ";",
		{Failing: true}:              "a/3 aa;",
	} {
		Want(t, fmt.Sprintf("%+v", q), s.names(q), want)
	}
	Want(t, "failing", Must(s.Store.FailingSchedules(t.Context()))(t), jobrecord.FailingSchedules{Count: 2, Name: "a/3", Error: "full"})
	_, err := storedschedule.List(t.Context(), s.Store, fleet.ScheduleQuery{Prefix: "\x00"}, 1)
	WantError(t, err, "invalid request")
}

func testReserveSchedules(t *testing.T, db *sql.DB) {
	s := newScheduler(t, db)
	other := yearly("b", "")
	other.Definition.Queue = `other "queue"`
	s.set(yearly("a", ""))
	s.set(other)
	makeDue(t, db)
	for _, c := range []struct {
		except []string
		want   string
	}{{[]string{"q", other.Definition.Queue}, ""}, {[]string{"q"}, "b"}, {nil, "a"}} {
		var got strings.Builder
		for _, r := range Must(s.Store.ReserveSchedules(t.Context(), c.except))(t) {
			got.WriteString(r.Name)
		}
		Want(t, fmt.Sprint("reserved except ", c.except), got.String(), c.want)
	}
}

func testTwoInstancesSendSchedules(t *testing.T, db *sql.DB) {
	const schedules = 2500 // several batches
	s := newScheduler(t, db)
	s.set(yearly("s0", ""))
	Exec(t, db, fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO magne_schedule SELECT 's' || i, queue, revision, version, done, last, due, pause, error,
		REPLACE(definition, '"s0"', '"s' || i || '"') FROM magne_schedule, n`, schedules-1))
	makeDue(t, db)
	s.start(s.Run, s.using(s.Store).Run)
	ids := map[string]bool{} // on a slow machine, a reservation can end and its runs be repeated
	for len(ids) < schedules {
		ids[s.next().MessageID] = true
	}
	for ctx := Context(t); CountRows(t, db, "magne_schedule WHERE last = 0") > 0; {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-s.sent:
		case <-ctx.Done():
			t.Fatal("the progress of some schedules was not written")
		}
	}
}
