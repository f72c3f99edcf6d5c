package storedschedule

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// These tests use SQLite and a simulated clock, which begins at midnight on 1 January 2000. Package storetest has the
// tests that also run on PostgreSQL.

// rig is a running Service with a fake broker.
type rig struct {
	*Service
	t       *testing.T
	offline atomic.Bool

	mu     sync.Mutex
	sent   []string                               // the time and the id of each confirmed job
	queues map[string]func(context.Context) error // how a queue answers; by default it confirms
}

// oneAtATime reserves one row for each batch.
type oneAtATime struct{ Store }

func (s oneAtATime) ReserveSchedules(ctx context.Context, except []string) ([]jobrecord.Schedule, error) {
	all, err := s.Store.ReserveSchedules(ctx, except)
	if len(all) < 2 {
		return all, err
	}
	for i := range all[1:] {
		all[i+1].Due = 1
	}
	return all[:1], s.AdvanceSchedules(ctx, all[1:])
}

func newRig(t *testing.T) *rig {
	t.Helper()
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	records, err := jobstore.Open(t.Context(), db, jobstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t: t, queues: map[string]func(context.Context) error{}}
	r.Service = &Service{
		Store: records, Publish: r.confirm, Sends: func() bool { return !r.offline.Load() },
		Go: func(f func(), _ func(error)) { go f() }, Log: slog.New(slog.DiscardHandler),
	}
	return r
}

// start runs the loops until stop is called or the test ends.
func (r *rig) start() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var loops sync.WaitGroup
	loops.Go(func() { r.Run(ctx) })
	loops.Go(func() { r.Watch(ctx) })
	stop = func() { cancel(); loops.Wait() }
	r.t.Cleanup(stop)
	return stop
}

func (r *rig) confirm(ctx context.Context, all []*broker.Publication, done func([]error)) {
	errs := make([]error, len(all))
	for i, p := range all {
		r.mu.Lock()
		answer := r.queues[p.RoutingKey]
		r.mu.Unlock()
		if answer != nil {
			errs[i] = answer(ctx)
		}
		if errs[i] == nil {
			r.mu.Lock()
			r.sent = append(r.sent, time.Now().UTC().Format("15:04:05 ")+strings.Replace(p.MessageID, "2000-01-01T", "", 1))
			r.mu.Unlock()
		}
	}
	done(errs)
}

func (r *rig) setQueue(name string, answer func(context.Context) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queues[name] = answer
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func (r *rig) try(c Change) error {
	for {
		reply, err := r.Set(r.t.Context(), c)
		if c.Revision = reply.Revision; err != nil || c.Revision == "" {
			return err
		}
	}
}

func (r *rig) set(name string, s task.Schedule) {
	r.t.Helper()
	s.Task = "t"
	if s.Queue == "" {
		s.Queue = "q"
	}
	if err := r.try(Change{Name: name, Definition: &s}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) command(c fleet.Command) any {
	r.t.Helper()
	result, err := r.Obey(r.t.Context(), c)
	if err != nil {
		r.t.Fatal(err)
	}
	return result
}

// take returns the jobs since its last call.
func (r *rig) take() (sent []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sent, r.sent = r.sent, nil
	return sent
}

// want lets time pass, and compares the jobs since its last call.
func (r *rig) want(d time.Duration, want ...string) {
	r.t.Helper()
	<-time.After(d)
	synctest.Wait()
	if diff := cmp.Diff(want, r.take()); diff != "" {
		r.t.Errorf("jobs until %s (-want +got):\n%s", time.Now().UTC().Format(time.DateTime), diff)
	}
}

func TestOnlyOtherTimesMoveTheRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.start()
		s := task.Schedule{Every: time.Minute, Jitter: 50 * time.Second}
		r.set("a", s)
		stored, _ := r.Store.Schedule(r.t.Context(), "a")
		sentAt := time.UnixMilli(stored.Due).UTC()
		if sentAt.Second() < 2 {
			t.Fatalf("the test needs a longer jitter than that of %v", sentAt)
		}
		r.want(61 * time.Second) // the run's time has passed, but not its jitter
		r.set("a", s)
		s.Args = json.RawMessage("[1]")
		r.set("a", s)
		r.want(58*time.Second, sentAt.Format(time.TimeOnly)+" a/00:01:00Z")

		r.set("a", task.Schedule{Every: 90 * time.Second}) // 00:01:30 has passed
		r.want(62*time.Second, "00:03:00 a/00:03:00Z")
		r.set("a", task.Schedule{Every: 90 * time.Second, Disabled: true})
		r.want(100 * time.Second)
		r.set("a", task.Schedule{Every: 90 * time.Second})
		r.want(80*time.Second, "00:06:00 a/00:06:00Z")
	})
}

func TestDaylightSavingTime(t *testing.T) {
	for _, c := range []struct{ day, want string }{
		{"2000-03-26", "01:30:00 a/2000-03-26T01:30:00Z"}, // 02:30 is skipped, so it runs at 03:30
		{"2000-10-29", "00:30:00 a/2000-10-29T00:30:00Z"}, // 02:30 is repeated
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			midnight, _ := time.Parse(time.DateOnly, c.day)
			time.Sleep(time.Until(midnight.Add(-time.Minute)))
			r.set("a", task.Schedule{Cron: "30 2 * * *", Timezone: "Europe/Berlin"})
			for range 3 { // the service runs only around each half hour, which saves polls
				time.Sleep(30 * time.Minute)
				stop := r.start()
				time.Sleep(2 * time.Minute)
				stop()
				time.Sleep(28 * time.Minute)
			}
			r.want(0, c.want)
		})
	}
}

func TestMissedRunsAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.set("once", task.Schedule{Every: 5 * time.Minute})
		r.set("skip", task.Schedule{Every: 5 * time.Minute, SkipMissed: true})
		time.Sleep(12 * time.Minute)
		r.offline.Store(true)
		r.start()
		r.want(time.Second - time.Millisecond)
		r.offline.Store(false)
		r.want(time.Second, "00:12:01 once/00:10:00Z")
	})
}

func TestSkipDropsNoRunThatOnlyWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.Store = oneAtATime{r.Store}
		r.setQueue("q", func(context.Context) error { time.Sleep(5 * time.Second); return nil })
		for i := range 30 {
			r.set(fmt.Sprint(i), task.Schedule{Every: time.Hour, SkipMissed: true})
		}
		time.Sleep(time.Hour)
		r.start()
		time.Sleep(3 * time.Minute)
		if sent := r.take(); len(sent) != 30 || sent[29] < "01:02:00" {
			t.Errorf("got %v, want 30 jobs in over 2 minutes", sent)
		}
	})
}

func TestSkipDropsARunThatAnErrorHasDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.setQueue("q", func(context.Context) error { return broker.ErrRefused })
		r.set("a", task.Schedule{Every: time.Hour, SkipMissed: true})
		r.set("busy", task.Schedule{Every: 5 * time.Second, Queue: "other"})
		time.Sleep(time.Hour)
		r.start()
		time.Sleep(65 * time.Second)
		r.setQueue("q", nil)
		time.Sleep(2 * time.Minute)
		if sent := r.take(); slices.ContainsFunc(sent, func(job string) bool { return strings.Contains(job, " a/") }) {
			t.Errorf("got %v, want no job of a", sent)
		}
	})
}

func TestAQueueThatHangsDoesNotDelayTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.setQueue("stuck", hang)
		r.set("a", task.Schedule{Every: 2 * time.Second, Queue: "stuck"})
		r.set("b", task.Schedule{Every: 2 * time.Second})
		stop := r.start()
		r.want(7*time.Second, "00:00:02 b/00:00:02Z", "00:00:04 b/00:00:04Z", "00:00:06 b/00:00:06Z")
		began := time.Now()
		stop()
		if time.Since(began) > stopWait {
			t.Errorf("the shutdown took %v, want at most %v", time.Since(began), stopWait)
		}
	})
}

func TestAChangeFailsIfTheDueRunMayHaveArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.set("a", task.Schedule{Every: time.Minute})
		time.Sleep(time.Minute)
		r.setQueue("q", hang)
		if err := r.try(Change{Name: "a", Delete: true}); !strings.Contains(fmt.Sprint(err), "was not changed") {
			t.Errorf("got %v, want an error", err)
		}
		r.setQueue("q", func(context.Context) error { return broker.ErrUnroutable })
		if err := r.try(Change{Name: "a", Delete: true}); err != nil {
			t.Errorf("got %v, want to delete a schedule whose queue is gone", err)
		}
	})
}

func TestFailingSchedulesHaveOneWarningUntilTheyRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.setQueue("q", func(context.Context) error { return broker.ErrUnroutable })
		for _, name := range []string{"a", "b", "paused"} {
			r.set(name, task.Schedule{Every: time.Hour})
		}
		time.Sleep(time.Hour)
		r.start()
		r.want(time.Second)
		r.command(fleet.Command{Op: fleet.OpPauseSchedule, On: "paused"})
		r.want(10 * time.Second)
		want := `2 schedules that the application has defined cannot be sent, such as a: there is no queue "q"`
		if w := r.Warnings(); r.Failing() != 2 || len(w) != 1 || !strings.HasPrefix(w[0].Cause, want) {
			t.Errorf("got %d and %v, want a warning that begins with %s", r.Failing(), w, want)
		}
		r.setQueue("q", nil)
		r.want(20*time.Second, "01:00:20 a/01:00:00Z", "01:00:20 b/01:00:00Z")
		if r.Failing() != 0 || r.Warnings() != nil {
			t.Errorf("got %d and %v, want no failing schedule", r.Failing(), r.Warnings())
		}
	})
}

func TestAPauseOutlastsChangesAndDropsItsRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.start()
		r.set("a", task.Schedule{Every: 20 * time.Second})
		paused := r.command(fleet.Command{Op: fleet.OpPauseSchedule, On: "a", By: "ada"}).(fleet.ScheduleStatus)
		if paused.State != fleet.SchedulePaused || paused.Pause.By != "ada" || !paused.Next.IsZero() {
			t.Errorf("got %+v, want ada's pause without an end", paused)
		}
		r.set("a", task.Schedule{Every: 10 * time.Second})
		r.want(25 * time.Second)
		id := r.command(fleet.Command{Op: fleet.OpTrigger, On: "a"}).(string)
		r.want(0, "00:00:25 a/00:00:25Z/"+id[len(id)-8:])
		r.command(fleet.Command{Op: fleet.OpResumeSchedule, On: "a"})
		r.want(6*time.Second, "00:00:30 a/00:00:30Z")
		r.command(fleet.Command{Op: fleet.OpPauseSchedule, On: "a", Until: time.Now().Add(19 * time.Second)})
		r.want(20*time.Second, "00:00:50 a/00:00:50Z")

		if _, err := r.Obey(r.t.Context(), fleet.Command{Op: fleet.OpPauseSchedule, On: "a", Until: time.Now().Add(-time.Second)}); err == nil {
			t.Error("got no error for a pause that has already ended")
		}
		r.command(fleet.Command{Op: fleet.OpDeleteSchedule, On: "a"})
		r.want(20 * time.Second)
		if _, err := r.Obey(r.t.Context(), fleet.Command{Op: fleet.OpResumeSchedule, On: "a"}); !errors.Is(err, supervisor.ErrNotFound) {
			t.Errorf("got %v, want that the schedule is not found", err)
		}
	})
}

// forgetful loses the first write of progress, as a crash does.
type forgetful struct {
	Store
	lost atomic.Bool
}

func (s *forgetful) AdvanceSchedules(ctx context.Context, all []jobrecord.Schedule) error {
	if !s.lost.Swap(true) {
		return context.Canceled
	}
	return s.Store.AdvanceSchedules(ctx, all)
}

func TestARunIsRepeatedWithItsIDIfItsProgressIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.Store = &forgetful{Store: r.Store}
		r.set("a", task.Schedule{Every: time.Minute})
		r.start()
		r.want(121*time.Second, "00:01:00 a/00:01:00Z", "00:01:10 a/00:01:00Z", "00:02:00 a/00:02:00Z")
	})
}

func TestAnUnreadableDefinitionFailsAndCanBeReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		stored := jobrecord.Schedule{Name: "a", Queue: "q", Due: 1, Definition: `{"name":"a","task":"t","queue":"q","cron":"@daily","timezone":"Mars/Base"}`}
		if _, err := r.Store.WriteSchedule(r.t.Context(), stored); err != nil {
			t.Fatal(err)
		}
		r.start()
		r.want(time.Second)
		page := r.command(fleet.Command{Op: fleet.OpStoredSchedules}).(fleet.SchedulePage)
		if s := page.Schedules[0]; s.State != fleet.ScheduleFailing || !strings.Contains(s.Error, "Mars/Base") {
			t.Errorf("got %+v, want it to fail because of its zone", s)
		}
		r.set("a", task.Schedule{Every: 5 * time.Second})
		r.want(5*time.Second, "00:00:05 a/00:00:05Z")
	})
}
