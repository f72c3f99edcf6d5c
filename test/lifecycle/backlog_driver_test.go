package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
)

type backlogArguments struct {
	Job, Millis int
	Key         string
}

func backlogTask(name string) magne.Func[backlogArguments, int] {
	f := magne.Func[backlogArguments, int]{Name: name, Queue: "work"}
	switch name {
	case serial:
		f.MaxRunning = 1
		f.Per = "kwarg:Key"
	case unique:
		f.Unique = "kwarg:Key"
	case limited:
		f.RateLimit = "1/s" // throttles overrides it
	}
	return f
}

func throttles(limit int) map[string]actors.Throttle {
	return map[string]actors.Throttle{
		actors.TaskThrottle + limited: {Rate: float64(limit)},
		actors.TaskThrottle + quota:   {Rate: float64(limit) / quotaPeriod.Seconds(), Burst: limit, Per: "kwarg:Key"},
	}
}

// backlogSession carries out one backlogSequence. The cluster's mutex guards the jobs of its history.
type backlogSession struct {
	session
	h       *backlogHistory
	limit   int
	started int // instances
}

// testBacklog carries out a sequence, lets all jobs end, and returns what happened with the violated rules.
func (c *cluster) testBacklog(ctx context.Context, sequence backlogSequence) (h *backlogHistory) {
	h = &backlogHistory{backlogSequence: sequence, violations: map[string][]string{}}
	s := &backlogSession{session: session{cluster: c}, h: h, limit: firstLimit}
	c.began = time.Now()
	err := c.guarded(ctx, func(ctx context.Context) {
		s.start(ctx)
		for _, step := range sequence.steps {
			s.do(ctx, step)
		}
		s.finish(ctx)
	})
	if err != nil {
		h.violate("error", "%v", err)
		return h
	}
	h.check()
	return h
}

// roles returns the tasks of a new instance.
func (s *backlogSession) roles() (roles []magne.Role) {
	s.started++
	instance := s.started
	handle := func(ctx context.Context, a backlogArguments) (int, error) {
		return a.Job, s.run(ctx, instance, a)
	}
	for _, name := range []string{ordinary, limited, serial, quota, unique, tenant} {
		if s.h.sends(name) { // a limited task changes how its pool treats the other tasks
			roles = append(roles, backlogTask(name).Do(handle))
		}
	}
	return roles
}

func (s *backlogSession) start(ctx context.Context) {
	s.startWith(ctx, backlogWorkers, func(o *actors.Options) {
		o.Throttles = throttles(s.limit)
		o.Shutdown = backlogShutdown
		if s.h.fair {
			o.Pools[0].Fair = "kwarg:Key"
		}
	}, s.roles)
	s.paused = false
}

func (s backlogSequence) sends(task string) bool {
	return task == ordinary || slices.ContainsFunc(s.steps, func(st backlogStep) bool { return st.task == task })
}

func (s *backlogSession) run(ctx context.Context, instance int, a backlogArguments) error {
	takes := time.Duration(a.Millis) * time.Millisecond
	s.mu.Lock()
	if s.limit == lastLimit {
		takes = 100 * time.Millisecond // virtual time costs CPU time too
	}
	j := s.h.jobs[a.Job]
	j.runs++
	j.instance = instance
	j.start = s.now()
	j.end = j.start + takes
	s.mu.Unlock()
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), actors.ErrShutdown) {
			s.interrupt(j)
			return ctx.Err()
		}
		elapse(j.end - s.now())
	}
	return nil
}

// interrupt makes a job count as not started, so that all rules apply to its next run.
func (s *backlogSession) interrupt(j *backlogJob) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.h.interrupted = append(s.h.interrupted, &backlogJob{key: j.key, start: j.start, end: s.now()})
	j.runs--
	j.start = forever
	j.wasInterrupted = true
}

func (s *backlogSession) do(ctx context.Context, st backlogStep) {
	elapse(seconds(st.after))
	s.mu.Lock()
	s.limit = cmp.Or(st.limit, s.limit)
	s.mu.Unlock()
	e := &backlogEvent{backlogStep: st, start: s.now(), sentBefore: len(s.h.jobs)}
	m := s.instances[len(s.h.events)%len(s.instances)]
	switch st.op {
	case send:
		for i := range st.jobs {
			s.send(ctx, m, st, &backlogJob{id: fmt.Sprint("job", len(s.h.jobs)), task: st.task, key: fmt.Sprint(st.task, i%st.keys)})
		}
	case jobCancel, replace:
		s.stopSome(ctx, m, st.op)
	case pause, resume:
		s.setPaused(ctx, st.op == pause)
	case restart:
		check(s.stop(ctx))
		s.start(ctx)
	case setLimits:
		for _, m := range s.instances {
			check(m.System().Fleet().SetThrottles(throttles(st.limit)))
		}
	case purge, delayedCancel:
		s.removeWhileSending(ctx, m, e)
	case compare:
		s.compareViews(ctx)
	}
	e.end = s.now()
	e.paused = s.paused
	s.h.events = append(s.h.events, e)
}

func (s *backlogSession) send(ctx context.Context, m *magne.Runtime, st backlogStep, j *backlogJob) {
	j.number = len(s.h.jobs)
	j.sent = s.now()
	j.start = forever
	j.stopped = forever
	options := []magne.Option{magne.ID(j.id)}
	if st.expires > 0 && j.number%3 == 0 {
		j.stopped = j.sent + seconds(st.expires)
		options = append(options, magne.Until(s.began.Add(j.stopped)))
	}
	if j.isReplacement {
		options = append(options, magne.Replace())
	}
	s.mu.Lock()
	s.h.jobs = append(s.h.jobs, j)
	s.mu.Unlock()
	f := backlogTask(j.task)
	f.RecordQueued = j.number%8 == 7
	must(f.Send(ctx, m, backlogArguments{j.number, st.millis, j.key}, options...))
}

// unstarted returns the jobs that have neither started nor been cancelled, replaced or expired.
func (s *backlogSession) unstarted() []*backlogJob {
	s.mu.Lock()
	defer s.mu.Unlock()
	return filter(s.h.jobs, func(j *backlogJob) bool { return j.runs == 0 && j.stopped > s.now() })
}

// stopSome cancels or replaces jobs at the beginning, in the middle and at the end of the backlog.
func (s *backlogSession) stopSome(ctx context.Context, m *magne.Runtime, op string) {
	all := s.unstarted()
	for i, j := range all {
		cannotBeReplaced := op == replace && j.wasInterrupted
		if cannotBeReplaced || !slices.Contains([]int{0, 3, len(all) / 2, len(all) - 1}, i) {
			continue
		}
		if op == replace {
			s.send(ctx, m, backlogStep{millis: 100}, &backlogJob{id: j.id, task: j.task, key: j.key, isReplacement: true})
		} else {
			must(magne.Cancel(ctx, m, j.id))
		}
		j.stopped = min(j.stopped, s.now())
		j.isRevoked = true
		j.mayStillRun = op == replace && j.task == unique
	}
}

// finish sends another task's job, compares the views, raises the limits, and waits for the remaining jobs.
func (s *backlogSession) finish(ctx context.Context) {
	for _, st := range []backlogStep{{op: resume}, otherJob(0), {after: 7, op: compare}, {op: setLimits, limit: lastLimit}} {
		s.do(ctx, st)
	}
	for quiet, began := 0, s.now(); quiet < 2 && s.now()-began < 5*time.Minute; quiet++ {
		elapse(time.Second)
		if s.isWorking(ctx) || len(s.delayed(ctx)) > 0 {
			quiet = -1
		}
	}
	s.do(ctx, backlogStep{op: compare})
	for _, j := range s.h.jobs {
		j.state = string(must(magne.Status(ctx, s.instances[0], j.id)).State)
	}
}
