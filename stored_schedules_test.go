package magne_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

// startWithStore starts a process with a job store. The function returns the reports since its last call.
func startWithStore(t *testing.T) (*magne.Runtime, func() []string) {
	t.Helper()
	ran := make(chan string, 100)
	o := magne.Options{Store: newStore(t), Logger: slog.New(slog.DiscardHandler)}
	m := magnetest.StartWith(t, o, periodic.Do(func(ctx context.Context, kind string) error {
		ran <- task.Current(ctx).ID + " " + kind
		return nil
	}))
	return m, func() (all []string) {
		for len(ran) > 0 {
			all = append(all, <-ran)
		}
		return all
	}
}

func setSchedule(t *testing.T, to magne.Caller, s magne.Schedule, kind string) magne.StoredSchedule {
	t.Helper()
	stored, err := periodic.SetSchedule(t.Context(), to, s, kind)
	if err != nil {
		t.Fatal(err)
	}
	return stored
}

func TestAnApplicationCreatesChangesAndDeletesASchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, reports := startWithStore(t)
		s := magne.Schedule{Name: "acme/report", Cron: "* * * * *"}
		setSchedule(t, m, s, "brief")
		time.Sleep(90 * time.Second)
		setSchedule(t, m, s, "full")
		time.Sleep(time.Minute)
		if err := magne.Unschedule(t.Context(), m, s.Name); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		want := []string{"acme/report/2000-01-01T00:01:00Z brief", "acme/report/2000-01-01T00:02:00Z full"}
		if diff := cmp.Diff(want, reports()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
	})
}

func TestTheRecorderAnswersAboutSchedulesLikeAnInstance(t *testing.T) {
	for name, start := range map[string]func(*testing.T) magne.Caller{
		"instance": func(t *testing.T) magne.Caller { m, _ := startWithStore(t); return m },
		"recorder": func(*testing.T) magne.Caller { return new(magnetest.Recorder) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				to := start(t)
				checkListOfSchedules(t, to)
				checkInvalidSchedules(t, to)
			})
		})
	}
}

func checkListOfSchedules(t *testing.T, to magne.Caller) {
	t.Helper()
	midnight := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	created := setSchedule(t, to, magne.Schedule{Name: "acme/b", Every: time.Hour}, "")
	setSchedule(t, to, magne.Schedule{Name: "acme/a", Cron: "0 12 * * *", Timezone: "Asia/Tokyo"}, "")
	setSchedule(t, to, magne.Schedule{Name: "acme/c", Every: time.Hour, Disabled: true}, "")
	setSchedule(t, to, magne.Schedule{Name: "acme/d", Every: time.Hour}, "")
	setSchedule(t, to, magne.Schedule{Name: "other", Every: time.Hour}, "")
	for _, name := range []string{"acme/d", "never-defined"} {
		if err := magne.Unschedule(t.Context(), to, name); err != nil {
			t.Error(err)
		}
	}
	got, err := magne.Schedules(t.Context(), to, "acme/")
	want := []magne.StoredSchedule{
		{Name: "acme/a", State: "active", Task: "report", Queue: "report", Cron: "0 12 * * *", Timezone: "Asia/Tokyo", Next: midnight.Add(3 * time.Hour)},
		{Name: "acme/b", State: "active", Task: "report", Queue: "report", Every: time.Hour, Next: midnight.Add(time.Hour)},
		{Name: "acme/c", State: "disabled", Task: "report", Queue: "report", Every: time.Hour},
	}
	if diff := cmp.Diff(want, got) + cmp.Diff(want[1], created); err != nil || diff != "" {
		t.Errorf("got the error %v, and these schedules (-want +got):\n%s", err, diff)
	}
}

func checkInvalidSchedules(t *testing.T, to magne.Caller) {
	t.Helper()
	for want, s := range map[string]magne.Schedule{
		"needs a Name":        {Every: time.Hour},
		"letters, digits":     {Name: "two words", Every: time.Hour},
		"choose another name": {Name: "schedule/a", Every: time.Hour},
		"cron: missing":       {Name: "a"},
		"timezone":            {Name: "a", Cron: "@daily", Timezone: "Europe/Nowhere"},
		"whole seconds":       {Name: "a", Every: 1500 * time.Millisecond},
		"Job.Priorities":      {Name: "a", Every: time.Hour, Priority: 1},
	} {
		if _, err := periodic.SetSchedule(t.Context(), to, s, ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v for %+v, want an error with %q", err, s, want)
		}
	}
}

func TestAScheduleForAMissingQueueIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := startWithStore(t)
		_, err := magne.Job[int]{Name: "lost"}.SetSchedule(t.Context(), m, magne.Schedule{Name: "a", Every: time.Hour}, 1)
		if want := `the broker has no queue "lost"`; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	})
}

func TestARecorderTriggersTheNextRunOfASchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r magnetest.Recorder
		setSchedule(t, &r, magne.Schedule{Name: "a", Every: time.Hour}, "brief")
		for _, want := range []string{"a/2000-01-01T01:00:00Z", "a/2000-01-01T02:00:00Z"} {
			if id, err := r.Trigger(t.Context(), "a"); id != want || err != nil {
				t.Errorf("got %q and %v, want the id %s", id, err, want)
			}
		}
		if diff := cmp.Diff([]string{"brief", "brief"}, magnetest.Sent(t, &r, periodic)); diff != "" {
			t.Errorf("jobs (-want +got):\n%s", diff)
		}
		if _, err := r.Trigger(t.Context(), "b"); err == nil {
			t.Error("got no error for a schedule that does not exist")
		}
	})
}
