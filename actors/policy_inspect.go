package actors

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/agext/levenshtein"

	"github.com/magne-actors/magne-actors/internal/units"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// This file describes the effective policies of a pool's tasks, for `magne-actors inspect`.

// The values of supervisor.Setting.From.
const (
	fromPool   = "pool"
	fromCode   = "code"
	fromConfig = "configuration"
	fromFleet  = "fleet" // another instance or pool has defined the task's throttle more recently
)

// allTasks is the task name under which the pool's own retry policy is listed.
const allTasks = "*"

// nearestTask returns a clause that names the task whose name is most similar, or "" if there is none.
func nearestTask(tasks []string, name string) string {
	if len(tasks) == 0 {
		return ""
	}
	near := slices.MinFunc(tasks, func(a, b string) int {
		return levenshtein.Distance(a, name, nil) - levenshtein.Distance(b, name, nil)
	})
	return fmt.Sprintf("; the nearest is %q", near)
}

// inspectPolicyWarnings adds the warnings about the tasks' policies to the router's node.
func (p *pool) inspectPolicyWarnings(n *supervisor.Node) {
	s := p.policies.current.Load()
	n.Warnings = append(n.Warnings, s.warnings...)
	n.Warnings = append(n.Warnings, p.policies.undeployed.warnings(p)...)
	for _, name := range slices.Sorted(maps.Keys(s.throttles)) {
		n.Warnings = append(n.Warnings, s.throttles[name].warnings()...)
	}
}

// inspectPolicies adds the effective policies to a detailed view of one of the pool's nodes.
func (p *pool) inspectPolicies(n *supervisor.Node) {
	if !n.InDetail {
		return
	}
	s := p.policies.current.Load()
	configured := p.limits.configured.all()
	names := slices.Concat(slices.Collect(maps.Keys(s.declared)), slices.Collect(maps.Keys(s.throttles)),
		slices.Collect(maps.Keys(p.Retry.Tasks)), slices.Collect(maps.Keys(p.Unique)))
	slices.Sort(names)
	n.Policies = sourced(allTasks, retrySettings(p.Retry.setFields()), source{fromPool, retrySettings(p.Retry.setFields())})
	for _, name := range slices.Compact(names) {
		n.Policies = slices.Concat(n.Policies, p.retrySources(name, s), p.uniqueSource(name), s.limitSources(name, configured[name]))
	}
}

// setting is one key of a policy. Its value is empty if the key is not set.
type setting struct{ key, value string }

// source is a policy that takes part in an effective one.
type source struct {
	from     string
	settings []setting // the same keys as the effective policy, in the same order
}

// sourced returns each effective setting with the first of the sources that has that value. It leaves
// out the settings that no source has.
func sourced(task string, effective []setting, sources ...source) (all []supervisor.Setting) {
	for i, e := range effective {
		first := slices.IndexFunc(sources, func(s source) bool { return s.settings[i].value == e.value })
		if e.value != "" && first >= 0 {
			all = append(all, supervisor.Setting{Task: task, Key: e.key, Value: e.value, From: sources[first].from})
		}
	}
	return all
}

func (p *pool) retrySources(name string, s *policySet) []supervisor.Setting {
	sources := []source{{fromConfig, retrySettings(p.Retry.Overrides[name])}}
	if declared := s.declared[name].Retry; declared != nil {
		sources = append(sources, source{fromCode, retrySettings(*declared)})
	}
	return sourced(name, retrySettings(p.retryOf(name).setFields()), sources...)
}

func (p *pool) uniqueSource(name string) []supervisor.Setting {
	effective := []setting{{"unique", string(p.uniqueOf(name))}}
	return sourced(name, effective, source{fromConfig, []setting{{"unique", string(p.Unique[name])}}}, source{fromCode, effective})
}

func (s *policySet) limitSources(name string, configured Throttle) []supervisor.Setting {
	t := s.throttles[name]
	if t == nil {
		return nil
	}
	declared, _ := limitOf(s.declared[name]) // checkPolicies has reported the error
	inForce := t.gate.Limit()
	if s.limits[name].Burst == 0 && inForce.Period() == s.limits[name].Period() {
		inForce.Burst = 0 // it is the default
	}
	effective := limitSettings(inForce)
	return sourced(name, effective, source{fromConfig, limitSettings(configured)}, source{fromCode, limitSettings(declared)}, source{fromFleet, effective})
}

func retrySettings(r task.RetryPolicy) []setting {
	jitter := ""
	if r.Jitter != nil {
		jitter = fmt.Sprint(*r.Jitter)
	}
	return []setting{
		{"retry.max_attempts", unlessZero(r.MaxAttempts)},
		{"retry.initial", unlessZero(r.Initial)},
		{"retry.max", unlessZero(r.Max)},
		{"retry.factor", unlessZero(r.Factor)},
		{"retry.jitter", jitter},
		{"retry.retry_on", listText(r.RetryOn)},
		{"retry.discard_on", listText(r.DiscardOn)},
		{"retry.max_snoozes", unlessZero(r.MaxSnoozes)},
	}
}

func limitSettings(l Throttle) []setting {
	rate := ""
	if l.Rate > 0 {
		rate = units.FormatRate(l.Rate, 0)
	}
	return []setting{{"rate_limit", rate}, {"burst", unlessZero(l.Burst)}, {"max_running", unlessZero(l.Running)}, {"per", l.Per}}
}

func unlessZero[T comparable](value T) string {
	var zero T
	if value == zero {
		return ""
	}
	return fmt.Sprint(value)
}

func listText(list []string) string {
	if list == nil {
		return ""
	}
	return "[" + strings.Join(list, ", ") + "]"
}
