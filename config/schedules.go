package config

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/fleet/calendar"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Fleet configures this instance's identity among the instances that share its virtual host.
type Fleet struct {
	Name      string   // empty: the host name
	Operators []string // broker users who may send fleet commands; empty: the instance's own user
}

// Schedule defines a periodic job.
type Schedule struct {
	Task         string
	Args, Kwargs JSON
	Queue        string // if not set, the queue of the pool that has the task
	Cron         string
	Timezone     string
	Every        time.Duration
	Jitter       time.Duration
	Missed       string        // once or skip
	Expires      time.Duration // 0: never
	Priority     int
	Headers      JSON  // an object whose values are strings, numbers or booleans
	Enabled      *bool // nil: true
}

func fleetKeys() []key {
	const each = "schedules.<schedule>"
	return append([]key{
		{
			path: "fleet", kind: section,
			doc: "With this section, even if it is empty, the instance joins the fleet and receives commands with --all. An instance that has a job store, a schedule, or a rate or concurrency limit joins the fleet anyway. See docs/fleet.md.",
		},
		{
			path: "fleet.name", kind: text, rule: "the host name", shown: "web-1", pattern: `^[^\x00-\x20\x7f]{1,100}$`, patternDoc: "at most 100 characters, no spaces",
			doc: "The name by which commands refer to this instance.",
		},
		{
			path: "fleet.operators", kind: list, rule: "the instance's own user, and that of broker.embedded.password", shown: "[ops]",
			doc: "The broker users who may send commands with --all and use `magne-actors schedule`.",
		},
		{
			path: "schedules", kind: names, aliases: []string{"cron", "crontab", "beat", "beat_schedule", "periodic"},
			doc: "Periodic jobs (cron). Only one of all instances sends each job. See docs/schedules.md.",
		},
		{
			path: each, kind: section, sample: "nightly", word: calendar.NamePattern, wordDoc: calendar.NameRule,
			doc: "A name identifies one schedule across the whole virtual host. An entry needs cron or every, unless the workers' code has a schedule " +
				"of that name. It then overrides only the keys that it sets.",
		},
		{
			path: each + ".cron", kind: text, shown: `"30 2 * * *"`, aliases: []string{"schedule", "crontab", "at"},
			doc: "A cron expression in quotes: minute, hour, day of the month, month and day of the week, or a word such as @daily.",
		},
		{path: each + ".timezone", kind: text, rule: "UTC", shown: "Europe/Berlin", aliases: []string{"tz", "zone"}, doc: "The time zone of the cron expression."},
		{
			path: each + ".every", kind: duration, lo: "1s", hi: "8760h", aliases: []string{"interval", "period"},
			doc: "An interval, in place of cron. It is counted from 1970 in UTC, so 15m is :00, :15, :30 and :45, and 1d is midnight UTC.",
		},
		{path: each + ".task", kind: text, rule: "the name of the schedule", shown: "hello", doc: "The task to run."},
		{path: each + ".args", kind: jsonArray, shown: `["daily", 7]`, doc: "The positional arguments: a list of any values."},
		{path: each + ".kwargs", kind: jsonObject, shown: `{"format": "pdf"}`, doc: "The named arguments."},
		{
			path: each + ".queue", kind: text, rule: "that of the pool with the task", shown: "hello", aliases: []string{"pool"},
			pattern: `^[^\x00]{1,255}$`, patternDoc: "the name of a queue",
			doc: "The queue to send the job to. For a queue that no pool in this file consumes, the json format is used.",
		},
		{
			path: each + ".missed", kind: text, def: "once", enum: []string{"once", "skip"},
			doc: "What happens to runs that were missed by more than a minute. once: the latest one is sent late. skip: all are dropped.",
		},
		{path: each + ".jitter", kind: duration, def: "0s", lo: "0s", hi: "24h", doc: "Delay each run by a random number of whole seconds, up to this long."},
	}, scheduleOptionKeys(each)...)
}

func scheduleOptionKeys(each string) []key {
	return []key{
		{
			path: each + ".expires", kind: duration, rule: "never", shown: "10m", lo: "1s", hi: "8760h", aliases: []string{"expire", "expire_seconds", "expiration", "ttl"},
			doc: "Drop a run that has not started this long after its time, so that old runs do not pile up during a pause or a backlog.",
		},
		{path: each + ".priority", kind: whole, def: "0", lo: "0", hi: "255", doc: "The priority of each job. The pool of its queue needs `priorities`."},
		{
			path: each + ".headers", kind: jsonObject, shown: `{"tenant": "acme"}`,
			doc: "Headers for each job. Write a secret as ${VARIABLE}. Messages of the codec dramatiq have no headers.",
		},
		{
			path: each + ".enabled", kind: boolean, rule: "true", shown: "true",
			doc: "If false, the schedule sends nothing. When it is enabled again, it resumes at its next scheduled time.",
		},
	}
}

// InFleet reports whether the configuration makes the instance join the fleet. An instance also joins
// if a worker program defines a schedule.
func (f *File) InFleet() bool {
	return f.read.given("fleet") || f.Fleet.Name != "" || len(f.Fleet.Operators) > 0 || len(f.Schedules) > 0 || len(f.Throttles) > 0 || f.HasStore()
}

func (f *File) fleetOptions() actors.FleetOptions {
	o := actors.FleetOptions{Join: f.InFleet(), Name: f.Fleet.Name, Operators: f.Fleet.Operators}
	if len(o.Operators) == 0 && f.Broker.IsEmbedded() && f.Broker.Embedded.Password != "" {
		o.Operators = []string{"guest", passwordUser} // the instance itself connects as guest
	}
	return o
}

// TaskSchedules returns the schedules in the form that a System takes, sorted by name.
func (f *File) TaskSchedules() (all []task.Schedule) {
	for _, name := range sortedNames(f.Schedules) {
		all = append(all, f.entry(name, f.Schedules[name]))
	}
	return all
}

// entry is like Schedule.named. If workers may declare a schedule of that name, it also lists the keys that are set.
func (f *File) entry(name string, s Schedule) task.Schedule {
	entry := s.named(name)
	if !slices.ContainsFunc(f.Pools, func(p Pool) bool { return p.Mode == modeProcess && !p.passesOn() }) {
		return entry
	}
	for _, key := range f.read.root.child("schedules").each.known() {
		if f.read.given("schedules" + component(name) + "." + key) {
			entry.Overrides = append(entry.Overrides, key)
		}
	}
	return entry
}

func (s Schedule) named(name string) task.Schedule {
	headers, _ := s.headers() // the checker has already reported any error
	return task.Schedule{
		Name: name, Task: s.Task, Args: s.Args.raw(), Kwargs: s.Kwargs.raw(), Queue: s.Queue,
		Cron: s.Cron, Timezone: s.Timezone, Every: s.Every, Jitter: s.Jitter, SkipMissed: s.Missed == "skip",
		Expires: s.Expires, Priority: uint8(s.Priority), Headers: headers, Disabled: s.Enabled != nil && !*s.Enabled,
	}
}

// headers returns the schedule's headers as strings; numbers and booleans keep their spelling. Its
// errors never quote a value.
func (s Schedule) headers() (map[string]string, error) {
	var values map[string]json.RawMessage
	if s.Headers == "" {
		return nil, nil
	} else if json.Unmarshal(s.Headers.raw(), &values) != nil {
		return nil, errors.New(`this must be names with values: write it like {"tenant": "acme"}`)
	}
	headers := map[string]string{}
	for _, name := range sortedNames(values) {
		text := string(values[name])
		switch text[0] {
		case '[', '{', 'n':
			return nil, fmt.Errorf("the header %.60q must be a text: write its value in quotes", name)
		case '"':
			_ = json.Unmarshal(values[name], &text) // it is a valid string
		}
		headers[name] = text
	}
	return headers, nil
}

func (c *checker) schedules() {
	if c.read.set("fleet.operators") && len(c.file.Fleet.Operators) == 0 {
		c.read.addError("fleet.operators", "no user: name at least one, or remove the key for the instance's own user")
	}
	for name, s := range c.file.Schedules {
		at := "schedules" + component(name)
		if c.read.bad[at] || c.read.badBelow(at) {
			continue
		}
		s.Task = cmp.Or(s.Task, name)
		if s.Enabled != nil && *s.Enabled {
			s.Enabled = nil // so that a reload does not treat an explicit default as a change
		}
		if fleet.OnlyOverrides(c.file.entry(name, s)) {
			c.partialSchedule(s, name, at)
			c.file.Schedules[name] = s
			continue
		}
		c.scheduleTimes(s.named(name), at)
		if len(c.file.Pools) == 0 || c.read.badBelow("pools") {
			continue // without valid pools, the tasks are unknown
		}
		codecName := c.resolveQueue(&s, at)
		c.scheduleOptions(s, codecName, at)
		if !c.read.badBelow(at) {
			if _, err := fleet.Define(s.named(name), codecName); err != nil {
				c.read.addError(at, "%v", errors.Unwrap(err))
			}
		}
		c.file.Schedules[name] = s
	}
}

// partialSchedule checks an entry without a time, as far as that is possible without the workers' schedule.
func (c *checker) partialSchedule(s Schedule, name, at string) {
	s.Cron = "@daily"
	c.scheduleTimes(s.named(name), at)
	c.scheduleOptions(s, codec.JSON{}.Name(), at)
}

func (c *checker) scheduleTimes(s task.Schedule, at string) {
	_, mistakes := calendar.Parse(s)
	for _, m := range mistakes {
		c.read.addError(at+"."+m.Key, "%v", m.Err)
	}
	for _, m := range calendar.Pitfalls(s) {
		c.read.warn(at+"."+m.Key, "%v", m.Err)
	}
}

func (c *checker) scheduleOptions(s Schedule, codecName, at string) {
	headers, err := s.headers()
	if err = cmp.Or(err, fleet.CheckHeaders(headers, codecName)); err != nil {
		c.read.addError(at+".headers", "%v", err)
	}
	for i := range c.file.Pools {
		p := &c.file.Pools[i]
		q := p.BrokerQueue()
		leftToApp := p.App != "" && q.MaxPriority() == 0 || c.file.LeavesPriorities(p) // the instance checks the priority once the application has reported its queue
		if p.Queue == s.Queue && !p.usesQueueAsItIs() && !leftToApp {
			if err := q.CheckPriority(s.Priority); err != nil {
				c.read.addError(at+".priority", "%v: remove it, or write `priorities: %d` in the pool %s", err, s.Priority, p.Name)
			}
		}
	}
}

// resolveQueue sets the schedule's queue and returns that queue's codec. The file does not list the tasks of
// worker programs, so such a pool is chosen only if no other pool lists the task.
func (c *checker) resolveQueue(s *Schedule, at string) (codecName string) {
	var tasks, queues []string
	sure := map[string]string{}
	maybe := map[string]string{} // codecs by queue
	for i := range c.file.Pools {
		p := &c.file.Pools[i]
		queues = append(queues, p.Queue)
		if s.Queue != "" && s.Queue != p.Queue || p.forward() != "" {
			continue
		}
		tasks = append(tasks, p.TaskNames()...)
		if _, has := p.Tasks[s.Task]; has {
			sure[p.Queue] = p.Codec
		} else if len(p.Tasks) == 0 {
			maybe[p.Queue] = p.Codec
		}
	}
	if len(sure) == 0 {
		sure = maybe
	}
	switch {
	case len(sure) == 1, len(sure) > 1 && s.Enabled != nil: // a disabled schedule sends nothing, so any queue will do
		s.Queue = sortedNames(sure)[0]
		return sure[s.Queue]
	case len(sure) > 1:
		c.read.addError(at+".queue", "missing: several pools may have the task %q: name one of the queues %s", s.Task, enumerate(sortedNames(sure), "or"))
	case len(tasks) > 0:
		c.read.addError(at+".task", "no pool that the schedule could use has the task %q: %s", s.Task, oneOf(s.Task, slices.Compact(slices.Sorted(slices.Values(tasks)))))
	case nearest(s.Queue, queues) != "":
		c.read.warn(at+".queue", "no pool of this file consumes %q: %s", s.Queue, oneOf(s.Queue, queues))
	}
	return codec.JSON{}.Name()
}

// actionSchedule is the action for changed schedules: a reload announces them to the fleet.
const actionSchedule = "schedule"

// DiffSchedules returns a Change without a Pool if the schedules of two configurations differ. [Diff]
// ignores schedules.
//
// It is for internal use, and may change in any release.
func DiffSchedules(old, next *File) []Change {
	c := Change{Action: actionSchedule}
	parts := []string{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(sortedNames(old.Schedules), sortedNames(next.Schedules)...)))) {
		was, had := old.Schedules[name]
		is, has := next.Schedules[name]
		before := old.entry(name, was)
		after := next.entry(name, is)
		switch {
		case reflect.DeepEqual(was, is) && (before.Overrides == nil || after.Overrides == nil || slices.Equal(before.Overrides, after.Overrides)):
			continue
		case reflect.DeepEqual(was, is):
			parts = append(parts, name+" overrides "+enumerate(after.Overrides, "and"))
		case after.Disabled && fleet.OnlyOverrides(after):
			parts = append(parts, name+" is disabled")
		case !has && before.Disabled && fleet.OnlyOverrides(before):
			parts = append(parts, name+" is no longer disabled")
		case !had:
			parts = append(parts, name+" is new")
		case !has:
			parts = append(parts, name+" is gone")
		default:
			parts = append(parts, name+": "+compare(old.scheduleSettings(name), next.scheduleSettings(name)).text())
		}
		c.Keys = append(c.Keys, "schedules"+component(name))
	}
	c.Text = strings.Join(parts, "; ")
	if c.Keys == nil {
		return nil
	}
	return []Change{c}
}

func (f *File) scheduleSettings(name string) []setting {
	w := settingWriter{read: f.read, around: "schedules" + component(name) + "."}
	s := f.Schedules[name]
	s.Enabled = cmp.Or(s.Enabled, new(true))
	w.structure(reflect.ValueOf(s), "")
	return w.list
}
