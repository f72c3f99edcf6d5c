package web

import (
	"context"
	"errors"
	"testing"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestStoredSchedulesHaveATableOfTheirOwn(t *testing.T) {
	const markup = "<script>alert(1)</script>"
	var asked fleet.ScheduleQuery
	var page fleet.SchedulePage
	var failure error
	s := newShop()
	s.Options.Source.Schedules = func(_ context.Context, q fleet.ScheduleQuery, _ int) (fleet.SchedulePage, error) {
		asked = q
		return page, failure
	}
	p := s.page(t)
	lacks(t, text(p, "schedules"), "Defined by the application", "Delete")
	instance.Contains(t, text(p, "schedules?prefix=a"), "No schedule matches.")

	page = fleet.SchedulePage{Next: "a&b", Schedules: []fleet.ScheduleStatus{
		{Name: "reminders", State: fleet.ScheduleActive, Stored: true},
		{Name: markup, Task: markup, Queue: markup, Error: markup, State: fleet.ScheduleFailing, Stored: true},
	}}
	instance.Contains(t, text(p, "schedules"), "Resume reminders?", "Defined by the application", "Pause reminders on all instances?", "Delete reminders?")
	body := ask(p, "GET schedules?prefix=%22%3E%3Cscript%3E&after=b&failing=true").Body.String()
	lacks(t, body, markup, `"><script>`)
	instance.Contains(t, body, `href="?after=a%26b&amp;failing=true&amp;prefix=`, `name="stored"`)
	if want := (fleet.ScheduleQuery{Prefix: `"><script>`, After: "b", Failing: true}); asked != want {
		t.Errorf("got %+v, want %+v", asked, want)
	}

	page, failure = fleet.SchedulePage{}, errors.New("no connection")
	instance.Contains(t, text(p, "schedules"), "Resume reminders?", "The job store cannot be read. No connection.")
}

func TestAFormReachesTheStoredScheduleOfAName(t *testing.T) {
	s := newShop()
	s.Options.Source.Schedules = func(context.Context, fleet.ScheduleQuery, int) (page fleet.SchedulePage, _ error) { return page, nil }
	refuseAs := func(who string) func(context.Context, fleet.Command) (fleet.Answer, error) {
		return func(_ context.Context, c fleet.Command) (fleet.Answer, error) {
			return fleet.Answer{Error: "the " + who + " got " + c.Op}, nil
		}
	}
	s.Options.Leader = refuseAs("leader")
	s.Options.StoredSchedule = refuseAs("store")
	p := s.page(t)
	for form, want := range map[string]string{
		"verb=pause":              "leader got pause_schedule",
		"verb=pause&stored=true":  "store got pause_schedule",
		"verb=delete&stored=true": "store got delete_schedule",
	} {
		instance.Contains(t, ask(p, "POST schedule name=reminders&"+form).Body.String(), want)
	}
}
