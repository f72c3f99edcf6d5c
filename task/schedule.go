package task

import (
	"encoding/json"
	"fmt"
	"time"
)

// Schedule has a task sent at certain times, by one of all the instances that share a
// virtual host. Exactly one of Cron and Every is set. See docs/schedules.md.
type Schedule struct {
	// Name tells it from all other schedules of the virtual host; by default it is Task.
	Name string `json:"name,omitempty"`

	Task   string          `json:"task"`
	Args   json.RawMessage `json:"args,omitempty"`   // a JSON array, or nil
	Kwargs json.RawMessage `json:"kwargs,omitempty"` // a JSON object, or nil
	Queue  string          `json:"queue,omitempty"`  // that the task is sent to

	// Cron is five fields as in a crontab, such as "30 2 * * *", or a word such as "@daily".
	Cron string `json:"cron,omitempty"`
	// Timezone is that of Cron, such as "Europe/Berlin"; UTC by default.
	Timezone string `json:"timezone,omitempty"`
	// Every is whole seconds, counted from 1970 in UTC: 15 minutes are :00, :15, :30 and :45.
	Every time.Duration `json:"-"`

	// Jitter has each task sent up to so much later.
	Jitter time.Duration `json:"-"`
	// SkipMissed drops the times that were missed by more than a minute. Otherwise the
	// latest of them is made up for.
	SkipMissed bool `json:"-"`

	// Expires drops a run that has not started this long after its time (plus its jitter).
	// It is whole seconds; zero means never.
	Expires time.Duration `json:"-"`
	// Priority is the priority of each task, in a queue that has priorities.
	Priority uint8 `json:"priority,omitempty"`
	// Headers are sent with each task; see [Message.Headers].
	Headers map[string]string `json:"headers,omitempty"`
	// Disabled keeps the schedule from sending anything. It is `enabled: false` in magne.yaml.
	Disabled bool `json:"-"`
}

// scheduleJSON is a Schedule as workers in any language write it: with the keys of magne.yaml,
// and times in seconds.
type scheduleJSON struct {
	scheduleFields
	Every   float64 `json:"every,omitempty"`
	Jitter  float64 `json:"jitter,omitempty"`
	Missed  string  `json:"missed,omitempty"`
	Expires float64 `json:"expires,omitempty"`
	Enabled *bool   `json:"enabled,omitempty"`
}

type scheduleFields Schedule

// MarshalJSON writes it as docs/worker-protocol.md has it.
func (s Schedule) MarshalJSON() ([]byte, error) {
	j := scheduleJSON{scheduleFields: scheduleFields(s), Every: s.Every.Seconds(), Jitter: s.Jitter.Seconds(), Expires: s.Expires.Seconds()}
	if s.Disabled {
		j.Enabled = new(false)
	}
	if s.SkipMissed {
		j.Missed = "skip"
	}
	return json.Marshal(j)
}

// UnmarshalJSON reads what MarshalJSON writes.
func (s *Schedule) UnmarshalJSON(text []byte) error {
	const year = 366 * 24 * 3600
	var j scheduleJSON
	switch err := json.Unmarshal(text, &j); {
	case err != nil:
		return err
	case j.Missed != "" && j.Missed != "once" && j.Missed != "skip":
		return fmt.Errorf("a schedule of the task %.60q: missed is %.20q: want once or skip", j.Task, j.Missed)
	case min(j.Every, j.Jitter, j.Expires) < 0 || max(j.Every, j.Jitter, j.Expires) > year:
		return fmt.Errorf("a schedule of the task %.60q: every, jitter and expires are 0 to %d seconds", j.Task, year)
	}
	*s = Schedule(j.scheduleFields)
	s.Every, s.Jitter, s.SkipMissed = time.Duration(j.Every*1e6)*time.Microsecond, time.Duration(j.Jitter*1e6)*time.Microsecond, j.Missed == "skip"
	s.Expires, s.Disabled = time.Duration(j.Expires*1e6)*time.Microsecond, j.Enabled != nil && !*j.Enabled
	return nil
}
