package actors

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file warns about a job whose worker process keeps being stopped through no fault of the job.
// Such a job uses no attempt and runs again without limit, so nothing else would show that it never ends.

const (
	warnAfterInterruptions = 3
	// interruptionLasts is how long the warning lasts if the job does not end in this instance.
	interruptionLasts = 10 * time.Minute
)

// interruptedJob is a job that has been interrupted repeatedly.
type interruptedJob struct {
	id, task, lastError string
	count               int
	at                  time.Time
}

// interruptions holds the latest such job of a pool. The router writes it, and any goroutine may read it.
type interruptions struct {
	latest atomic.Pointer[interruptedJob]
}

// note is called when the task of x has ended.
func (i *interruptions) note(p *pool, x *run) {
	v := x.disposition
	switch latest := i.latest.Load(); {
	case v.interruptions >= warnAfterInterruptions && v.action == retryIt:
		j := &interruptedJob{p.id(x), x.task.Load().Name, errorText(v.err), v.interruptions, time.Now()}
		i.latest.Store(j)
		w := j.warning(p.Name)
		p.log.Warn("warning raised", "kind", w.Kind, "name", w.Name, "cause", w.Cause, "remedy", w.Remedy)
	case latest != nil && v.isResult() && latest.id == p.id(x):
		i.latest.Store(nil)
	}
}

// inspect adds the warning to the router's node.
func (i *interruptions) inspect(pool string, n *supervisor.Node) {
	if j := i.latest.Load(); j != nil && time.Since(j.at) < interruptionLasts {
		n.Warnings = append(n.Warnings, j.warning(pool))
	}
}

func (j *interruptedJob) warning(pool string) supervisor.Warning {
	return supervisor.Warning{
		Kind: warning.JobInterrupted, Name: pool,
		Cause: fmt.Sprintf("Job %s (%s) has been interrupted %d times, because its worker process was stopped while it ran. The last time: %s",
			j.id, j.task, j.count, j.lastError),
		Remedy: fmt.Sprintf("`magne-actors inspect %s/N` shows why the process of worker N was stopped. "+
			"If a task blocks the whole process until its timeout, move that task to a pool with `concurrency: 1`.", pool),
	}
}
