package lifecycle

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/store"
)

// deferred returns the jobs that `delayed list --kind deferred` shows as going to run.
func (s *backlogSession) deferred(ctx context.Context) (all []*backlogJob) {
	command(ctx, s.observer, func(c *messages.Client) error {
		_, err := c.ListDelayed(ctx, &messages.DelayedFilter{}, func(d *broker.Delivery, m *messages.DelayedMessage) {
			if m.Kind == messages.KindDeferred && m.State == "" {
				all = append(all, s.h.jobs[jobOf(d)])
			}
		})
		return err
	})
	return all
}

// compareViews pauses the pools, so that the counts, which may be a few seconds old, can agree.
func (s *backlogSession) compareViews(ctx context.Context) {
	defer s.setPaused(ctx, s.paused)
	s.setPaused(ctx, true)
	var v *views
	for range 5 {
		elapse(2 * time.Second)
		v = viewsOf(s.instances, messages.Service{Dialer: s.observer})
		listed := s.deferred(ctx)
		s.compareJobs(ctx, v, listed)
		s.compareCounts(ctx, v, len(listed))
		if v.differences == nil {
			return
		}
	}
	for _, difference := range v.differences {
		s.h.violate("views", "at %v: %s", s.now(), difference)
	}
}

func (s *backlogSession) compareJobs(ctx context.Context, v *views, listed []*backlogJob) {
	unstarted := s.unstarted()
	for i, j := range listed {
		v.expect(slices.Index(listed, j) == i, "delayed list has %s twice", j.id)
		v.expect(slices.Contains(unstarted, j) || j.mayStillRun, "delayed list has %s, which has started or will not start", j.id)
		if i%16 == 0 {
			r := must(magne.Status(ctx, v.m, j.id))
			v.expect(r.State == store.Waiting && len(r.WaitsFor) == 1, "delayed list has %s, which is %s and waits for %v", j.id, r.State, r.WaitsFor)
		}
	}
	visible := len(listed) + s.undeferred(ctx)
	waiting := len(filter(unstarted, func(j *backlogJob) bool { return j.task != unique && !s.h.mayBePurged(j) }))
	v.expect(visible >= waiting, "%d jobs wait, but the queue, the pools and delayed list have %d", waiting, visible)
}

// undeferred returns the number of jobs in the queue and in the pools.
func (s *backlogSession) undeferred(ctx context.Context) int {
	n := s.ready(ctx)
	for _, m := range s.instances {
		for _, p := range m.System().Stats() {
			n += int(p.InFlight)
		}
	}
	return n
}

var deferredMetric = regexp.MustCompile(`magne_tasks_deferred\{pool="work"\} (\d+)`)

func (s *backlogSession) compareCounts(ctx context.Context, v *views, listed int) {
	exported := 0
	for i, m := range s.instances {
		v.work = workOf(m.System())
		p := filter(v.work.Pools, func(p control.PoolWork) bool { return p.Queue == "work" })[0]
		counted := int(p.Deferred + p.Backlog.Total())
		v.expect(counted == listed, "status counts %d deferred jobs, and delayed list %d", counted, listed)
		v.expect(listed == 0 || !strings.Contains(p.Sentence, "No job has to wait"), "status says %q while jobs are waiting", p.Sentence)
		for _, match := range deferredMetric.FindAllStringSubmatch(get(ctx, v.metrics[i], "/metrics"), -1) {
			exported += must(strconv.Atoi(match[1]))
		}
	}
	v.expect(exported == listed, "the metrics count %d deferred jobs, and delayed list %d", exported, listed)
}
