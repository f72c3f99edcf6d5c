package process

import (
	"slices"
	"sync"
)

// Culprits remembers the jobs that seem to have broken a process of a pool, so that their retries cost other jobs
// no attempt. The zero value is ready to use; see Slot.ReplaceFailing.
type Culprits struct {
	mu   sync.Mutex // Mutex: the actors of all slots use jobs. It is never held while blocking.
	jobs []culprit  // oldest first
}

// culprit is the first job of a failureSeries that has caused a replacement.
type culprit struct {
	job    string
	victim string // the job that failed next
}

const maxCulprits = 100

func (c *Culprits) add(job, victim string) {
	if job == "" || victim == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobs = append(c.jobs[max(len(c.jobs)-maxCulprits+1, 0):], culprit{job, victim})
}

// noteFirstFailure is called when job fails in a process in which its task was not failing. It reports whether the job
// is a culprit. A victim that fails by itself is no evidence against its culprit, which is then forgotten.
func (c *Culprits) noteFirstFailure(job string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobs = slices.DeleteFunc(c.jobs, func(each culprit) bool { return each.victim == job })
	return slices.ContainsFunc(c.jobs, func(each culprit) bool { return each.job == job })
}

// forget is called when a process has turned out to work after job has failed in it.
func (c *Culprits) forget(job string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobs = slices.DeleteFunc(c.jobs, func(each culprit) bool { return each.job == job })
}
