package task

import (
	"encoding/json"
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
	Every time.Duration `json:"every,omitempty"`

	// Jitter has each task sent up to so much later.
	Jitter time.Duration `json:"jitter,omitempty"`
	// SkipMissed drops the times that were missed by more than a minute. Otherwise the
	// latest of them is made up for.
	SkipMissed bool `json:"skip_missed,omitempty"`
}
