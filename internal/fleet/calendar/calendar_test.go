package calendar

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/task"
)

func parsed(t rapid.TB, s task.Schedule) *Calendar {
	t.Helper()
	s.Name = "s"
	c, mistakes := Parse(s)
	if mistakes != nil {
		t.Fatal(mistakes)
	}
	return c
}

// fires does what a leader does now.
func fires(c *Calendar, done *time.Time, now time.Time) (all []time.Time) {
	for {
		action, at := c.Decide(*done, now)
		if action == Wait {
			return all
		}
		*done = at.UTC()
		if action == Fire {
			all = append(all, at)
		}
	}
}

func TestDaylightSavingAndDays(t *testing.T) {
	for _, tc := range []struct{ cron, zone, from, want string }{
		{"30 2 * * *", "Europe/Berlin", "2027-03-27 00", "27 02:30 CET, 28 03:30 CEST, 29 02:30 CEST"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-30 00", "30 02:30 CEST, 31 02:30 CEST, 01 02:30 CET"},
		{"30 * * * *", "Europe/Berlin", "2027-03-28 00", "28 01:30 CET, 28 03:30 CEST, 28 04:30 CEST"},
		{"30 * * * *", "Europe/Berlin", "2027-10-31 00", "31 02:30 CEST, 31 02:30 CET, 31 03:30 CET"},
		{"15,45 2 * * *", "Europe/Berlin", "2027-03-28 00", "28 03:15 CEST, 28 03:45 CEST, 29 02:15 CEST"},
		{"0 1 * * *", "America/New_York", "2027-11-06 00", "06 01:00 EDT, 07 01:00 EDT, 08 01:00 EST"},
		{"45 1 * * *", "Australia/Lord_Howe", "2024-04-05 00", "06 01:45 +11, 07 01:45 +11, 08 01:45 +1030"},
		{"@daily", "America/Santiago", "2024-09-07 00", "07 00:00 -04, 08 01:00 -03, 09 00:00 -03"},
		{"0 0 13 * 5", "", "2027-01-07 00", "08 00:00 UTC, 13 00:00 UTC, 15 00:00 UTC"},
		{"0 0,1,2 L * *", "", "2028-02-27 00", "29 00:00 UTC, 29 01:00 UTC, 29 02:00 UTC"},
	} {
		c := parsed(t, task.Schedule{Cron: tc.cron, Timezone: tc.zone, SkipMissed: true})
		done, _ := time.Parse("2006-01-02 15", tc.from)
		var got []string
		for now, end := done, done.AddDate(0, 0, 9); len(got) < 3 && now.Before(end); now = now.Add(15 * time.Minute) {
			for _, at := range fires(c, &done, now) {
				got = append(got, at.Format("02 15:04 MST"))
			}
		}
		if got := strings.Join(got, ", "); got != tc.want {
			t.Errorf("%s in %s: got %s, want %s", tc.cron, tc.zone, got, tc.want)
		}
	}
}

// After any time without a leader, all of the last minute is fired, or else the latest time.
func TestMissed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.SampledFrom([]task.Schedule{
			{Every: 25 * time.Second}, {Every: 7 * time.Minute}, {Cron: "15,45 2 * * *", Timezone: "Europe/Berlin"}, {Cron: "*/5 9-17 * * *"},
		}).Draw(t, "schedule")
		s.SkipMissed = rapid.Bool().Draw(t, "skip")
		c, done := parsed(t, s), time.Date(2027, 3, 27, 0, 0, 0, 0, time.UTC)
		now := done.Add(time.Duration(rapid.IntRange(0, 3*86400_000).Draw(t, "ms")) * time.Millisecond)
		var want, latest []time.Time
		for at := c.Next(done); !at.After(now); at = c.Next(at) {
			latest = []time.Time{at}
			if now.Sub(at) < time.Minute {
				want = append(want, at)
			}
		}
		if want == nil && !s.SkipMissed {
			want = latest
		}
		if got := fires(c, &done, now); len(got) != len(want) || len(got) > 0 && !got[0].Equal(want[0]) {
			t.Fatalf("at %v: got %v, want %v", now, got, want)
		}
	})
}

func TestJitterMissesNothing(t *testing.T) {
	c := parsed(t, task.Schedule{Every: 5 * time.Minute, Jitter: 4 * time.Minute, SkipMissed: true})
	done, delays, n := time.Unix(0, 0), map[time.Duration]bool{}, 0
	for second := range int64(21 * 300) {
		for _, at := range fires(c, &done, time.Unix(second, 0)) {
			delay := time.Unix(second, 0).Sub(at)
			delays[delay], n = true, n+1
			if delay < 0 || delay > 4*time.Minute {
				t.Errorf("%v is sent after %v, want 0 to 4m", at, delay)
			}
		}
	}
	if n != 20 || len(delays) < 10 {
		t.Errorf("got %d fires with %d different delays, want 20 with at least 10", n, len(delays))
	}
}

func TestMistakes(t *testing.T) {
	for want, s := range map[string]task.Schedule{
		`cron: the minute (field 1) is "60": use 0 to 59`:         {Cron: "60 * * * *"},
		`cron: the day of the week (field 5) is "mo": use 0 to 7`: {Cron: "0 0 * * mo"},
		`cron: "0 0 30 2 *" never comes`:                          {Cron: "0 0 30 2 *"},
		`cron: "* * * * * *" is not five fields`:                  {Cron: "* * * * * *"},
		`cron: " " is not five fields`:                            {Cron: " "},
		`cron: "@reboot" is none of`:                              {Cron: "@reboot"},
		"replace cron with `every: 90m`":                          {Cron: "*/90 * * * *"},
		"replace cron with `every: 48h`":                          {Cron: "0 */48 * * *"},
		`is "mondays": use 0 to 7`:                                {Cron: "0 0 * * mondays"},
		`write "@daily"`:                                          {Cron: "Daily"},
		`cron: missing`:                                           {},
		`every: cron is set too`:                                  {Cron: "@daily", Every: time.Hour},
		`every: 1.5s is not a number of whole seconds`:            {Every: 1500 * time.Millisecond},
		`jitter: 1h0m0s is more than`:                             {Every: time.Minute, Jitter: time.Hour},
		`did you mean "Europe/Berlin"?`:                           {Cron: "@daily", Timezone: "Europe/Berln"},
		`did you mean "America/New_York"?`:                        {Cron: "@daily", Timezone: "new york"},
		`timezone: "Local" would be`:                              {Cron: "@daily", Timezone: "Local"},
	} {
		s.Name = "s"
		if _, got := Parse(s); len(got) != 1 || !strings.Contains(got[0].Error(), want) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestNormalize(t *testing.T) {
	for written, want := range map[string]string{
		"*/60 * * * *":              "0 * * * *",
		"0 */24 * * *":              "0 0 * * *",
		"45/15 0-23/24 1 */12 *":    "45 0 1 1 *",
		"0 8 * January,sept Monday": "0 8 * jan,sep mon",
		"0 8 * * tues-thursday":     "0 8 * * tue-thu",
		"0 8 * * 5L,mondayL,L3":     "0 8 * * 5#L,mon#L,3#L",
		"0 8 * * friday#2":          "0 8 * * fri#2",
		"*/15  8 L * MON":           "*/15  8 L * MON",
	} {
		parsed(t, task.Schedule{Cron: written})
		if _, err := parser().Parse(want); err != nil || Normalize(written) != want {
			t.Errorf("%s: got %s, want %s, which the parser must accept: %v", written, Normalize(written), want, err)
		}
	}
}

func TestOrdinarySchedulesHaveNoPitfalls(t *testing.T) {
	for _, s := range []task.Schedule{
		{Cron: "*/10 9-17 * * mon-fri", Jitter: 10 * time.Minute},
		{Cron: "0 0 */2 * *"},
		{Cron: "0 0 * * */2"},
		{Cron: "0 0 15W * ?"},
		{Cron: "0 0 * * 1-5/2"},
		{Cron: "@weekly", Jitter: time.Hour},
		{Every: 24 * time.Hour, Jitter: time.Hour},
	} {
		parsed(t, s)
		s.Name = "s"
		if Pitfalls(s) != nil {
			t.Errorf("%+v: got %v, want no warning", s, Pitfalls(s))
		}
	}
}
