package fleet

import (
	"slices"

	"github.com/magne-actors/magne-actors/task"
)

// OnlyOverrides reports whether s has no time, so that it can only change the workers' schedule of the same name.
func OnlyOverrides(s task.Schedule) bool {
	return s.Cron == "" && s.Every == 0 && (s.Disabled || s.Overrides != nil)
}

// Override returns a worker's schedule as an entry of the configuration changes it.
func Override(code, entry task.Schedule) task.Schedule {
	keys := entry.Overrides
	switch {
	case keys == nil && OnlyOverrides(entry):
		keys = []string{"enabled"}
	case keys == nil:
		return entry
	}
	has := func(key string) bool { return slices.Contains(keys, key) }
	s := code
	if has("cron") || has("every") {
		s.Cron = entry.Cron
		s.Every = entry.Every
	}
	if has("every") { // an interval has no time zone, and limits the jitter
		s.Timezone = ""
		s.Jitter = min(s.Jitter, s.Every)
	}
	if has("task") {
		s.Name = entry.Name
	}
	override(has("task"), &s.Task, entry.Task)
	override(has("args"), &s.Args, entry.Args)
	override(has("kwargs"), &s.Kwargs, entry.Kwargs)
	override(has("queue"), &s.Queue, entry.Queue)
	override(has("timezone"), &s.Timezone, entry.Timezone)
	override(has("jitter"), &s.Jitter, entry.Jitter)
	override(has("missed"), &s.SkipMissed, entry.SkipMissed)
	override(has("expires"), &s.Expires, entry.Expires)
	override(has("priority"), &s.Priority, entry.Priority)
	override(has("headers"), &s.Headers, entry.Headers)
	override(has("enabled"), &s.Disabled, entry.Disabled)
	return s
}

func override[T any](isSet bool, field *T, value T) {
	if isSet {
		*field = value
	}
}
