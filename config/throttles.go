package config

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/units"
)

func throttleKeys() []key {
	const at = "throttles.<throttle>"
	return []key{
		{
			path: "throttles", kind: names, aliases: []string{"limits", "rate_limits"},
			doc: "Rate limits and concurrency limits, by name. Each applies to all instances together. See docs/throttles.md.",
		},
		{
			path: at, kind: section, sample: "api",
			word:    `^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$|^task:[A-Za-z_<][A-Za-z0-9_.:/<>-]{0,254}$`,
			wordDoc: "letters, digits, _ . and -, at most 64 of them, or task: and the name of a task",
			doc:     "A throttle needs rate, running or both. One that is named task:NAME limits that task in every pool, and overrides the limits in its code.",
		},
		{path: at + ".rate", kind: rate, rule: "none", shown: "100/s", lo: "1/31d", hi: "1000000/s", doc: "The rate limit: how many jobs may start in a given time."},
		{
			path: at + ".burst", kind: whole, rule: "what rate allows in a fifth of a second, at least 1", shown: "20", lo: "1", hi: "1000000",
			doc: "How many jobs may start without a pause. For a quota such as 1000/d, set it to the whole count; otherwise the starts are spread evenly.",
		},
		{
			path: at + ".running", kind: whole, rule: "any number", shown: "10", lo: "1", hi: "1000000", aliases: []string{"concurrency"},
			doc: "The concurrency limit: how many jobs may run at the same time.",
		},
		messageKey(at+".per", "one limit for all", "Applies the limit separately to each value of this field of a job, for example to each tenant."),
	}
}

func throttlePath(name string) string { return "throttles" + component(name) }

func (c *schedulingChecker) throttles() {
	for _, name := range sortedNames(c.file.Throttles) {
		at := throttlePath(name)
		if err := c.file.Throttles[name].Check(); err != nil && c.read.usable(at) && !c.read.badBelow(at) {
			c.read.addError(at, "%v", err)
		}
	}
}

func (c *schedulingChecker) throttle(p *Pool, at string) {
	switch t, known := c.file.Throttles[p.Throttle]; {
	case p.Throttle == "" || !c.read.usable("throttles", throttlePath(p.Throttle)):
	case len(c.file.Throttles) == 0:
		c.read.addError(at, "there is no throttle %q: define it at the top, as in throttles: {%[1]s: {rate: 100/s}}", p.Throttle)
	case !known:
		c.read.addError(at, "there is no throttle %q: %s", p.Throttle, oneOf(p.Throttle, sortedNames(c.file.Throttles)))
	case t.Per != "" && t.Per != p.Fair.By:
		c.read.addError(at, "the throttle is per %s and the pool fair by %s, but a pool has one key: remove fair", t.Per, p.Fair.By)
	}
}

func (l *linter) throttles() {
	for _, name := range sortedNames(l.file.Throttles) {
		if !strings.HasPrefix(name, actors.TaskThrottle) && !slices.ContainsFunc(l.file.Pools, func(p Pool) bool { return p.Throttle == name }) {
			l.read.warn(throttlePath(name), "no pool uses this throttle: write throttle: %s in a pool", name)
		}
		l.burst(l.file.Throttles[name], throttlePath(name)+".burst")
		l.quota(l.file.Throttles[name], throttlePath(name))
	}
}

// burst warns if the burst is so small that a timer firing 1 ms late would cost over 5 % of the rate.
func (l *linter) burst(t actors.Throttle, at string) {
	if t.Rate > 0 && t.Period() < 20*time.Millisecond {
		l.read.warn(at, "%d is what the rate allows in %v, too short a time to reach it: raise burst, or remove it", t.Burst, t.Period())
	}
}

// quota warns about a rate such as 1000/d without a burst. Its author probably expects a quota
// that can be used at any speed, but the starts are spread evenly over the day.
func (l *linter) quota(t actors.Throttle, at string) {
	r, err := units.ParseRate(l.read.rates[at+".rate"])
	if err != nil || r.Period <= time.Minute || r.Count < 2 || l.read.given(at+".burst") {
		return
	}
	t.Burst = int(r.Count)
	if t.Check() == nil {
		l.read.warn(at+".rate", "without burst, jobs start evenly, one every %s: add burst: %d to let them start immediately until the quota is used up, or burst: %d to keep them spread",
			short(time.Duration(float64(time.Second)/t.Rate)), t.Burst, int(math.Ceil(t.Rate/5)))
	}
}

// actionThrottle is the action for changed throttles: a reload updates them without stopping their
// pools.
const actionThrottle = "throttle"

// DiffThrottles returns a Change without a Pool, and whether the throttles of two configurations
// differ. [Diff] ignores throttles.
//
// It is for internal use, and may change in any release.
func DiffThrottles(old, next *File) (c Change, differ bool) {
	var parts []string
	names := append(sortedNames(old.Throttles), sortedNames(next.Throttles)...)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if was, is := old.Throttles[name].String(), next.Throttles[name].String(); was != is {
			c.Keys = append(c.Keys, throttlePath(name))
			parts = append(parts, fmt.Sprintf("%s: %s -> %s", name, cmp.Or(was, "none"), cmp.Or(is, "none")))
		}
	}
	c.Action = actionThrottle
	c.Text = strings.Join(parts, "; ")
	return c, len(parts) > 0
}
