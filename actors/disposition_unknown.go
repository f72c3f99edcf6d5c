package actors

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file lets a job wait until its task has been deployed; see Pool.UnknownTaskWait.

const (
	leastUnknownDelay = time.Second
	mostUnknownDelay  = 30 * time.Second
)

// unknownDelay returns when a job that has waited for its task is tried again, or 0 if its time is up.
func unknownDelay(waited, limit time.Duration) time.Duration {
	if waited >= limit {
		return 0
	}
	return max(min(waited/2, mostUnknownDelay, limit-waited), leastUnknownDelay)
}

// awaitDeployment replaces the disposition v, which makes x a dead letter because its task is unknown.
func (p *pool) awaitDeployment(x *run, v *disposition, now time.Time) {
	m := x.task.Load()
	if p.UnknownTaskWait <= 0 || m == nil || x.wantsReply() {
		return
	}
	since := now
	if ms, ok := x.message.Headers[job.HeaderUnknownSince].(int64); ok && ms < now.UnixMilli() {
		since = time.UnixMilli(ms)
	}
	delay := unknownDelay(now.Sub(since), p.UnknownTaskWait)
	if delay == 0 {
		return
	}
	v.action = retryIt
	v.reason = ""
	v.after = delay
	v.uncounted = true
	v.unknownSince = since.UnixMilli()
	p.policies.undeployed.note(p, m.Name, now.Add(delay))
}

// undeployedTasks remembers the latest task that jobs of a pool wait for. Any goroutine may use it.
type undeployedTasks struct {
	latest atomic.Pointer[undeployedTask]
}

type undeployedTask struct {
	name string
	due  time.Time // when its job is tried again
}

func (u *undeployedTasks) note(p *pool, name string, due time.Time) {
	raised := len(u.warnings(p)) > 0
	u.latest.Store(&undeployedTask{name, due})
	if raised {
		return
	}
	for _, w := range u.warnings(p) {
		p.log.Warn("warning raised", "kind", w.Kind, "name", w.Name, "cause", w.Cause, "remedy", w.Remedy)
	}
}

func (u *undeployedTasks) warnings(p *pool) []supervisor.Warning {
	t := u.latest.Load()
	if t == nil || time.Since(t.due) > mostUnknownDelay || p.defines(t.name) {
		return nil
	}
	name := clip.Prefix(t.name, MaxName)
	return []supervisor.Warning{{
		Kind: warning.TaskNotDeployed, Name: p.Name,
		Cause: fmt.Sprintf("Jobs wait for the task %q, which the workers do not have%s. Each becomes a dead letter after %v.",
			name, nearestTask(p.policies.current.Load().tasks, name), p.UnknownTaskWait),
		Remedy: "Deploy the workers that have this task, and the jobs run by themselves. If its name is wrong, correct the sender.",
	}}
}
