package lifecycle

import (
	"context"
	"errors"
	"sync"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// repairTasks are the tasks of a repair sequence. Each part of a job returns the job's number.
type repairTasks struct {
	mu      sync.Mutex
	plans   map[int]repairStep // by the job's number
	fixed   int
	retried map[int]bool
	calls   []call // since the last step
}

func repairTask(name string) magne.Func[call, []int] {
	f := magne.Func[call, []int]{Name: name, Queue: "work", Durable: name == "gather"}
	f.Retry = &task.RetryPolicy{MaxAttempts: 2, Initial: time.Hour, Max: time.Hour, Jitter: new(0.0)}
	if name == "member" {
		f.Queue = "other"
	}
	return f
}

// jobFor returns the job that a step sends.
func jobFor(s repairStep, number int, options []magne.Option) magne.Chain[[]int] {
	switch s.kind {
	case single:
		return repairTask("plain").With(call{number, whole}, options...)
	case chain:
		return magne.Then(repairTask("plain").With(call{number, firstJob}, options...), repairTask("plain").With(call{number, secondJob}))
	}
	return repairTask("gather").With(call{number, s.kind}, options...)
}

func (t *repairTasks) roles() []magne.Role {
	return []magne.Role{repairTask("plain").Do(t.work), repairTask("member").Do(t.work), repairTask("gather").Do(t.gather)}
}

func (t *repairTasks) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *repairTasks) work(_ context.Context, c call) ([]int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls = append(t.calls, c)
	switch plan := t.plans[c.Job]; {
	case plan.retries == c.Part && !t.retried[c.Job]:
		t.retried[c.Job] = true
		return nil, errPlanned
	case plan.fails == c.Part && c.Job > t.fixed:
		return nil, task.Discard(errPlanned)
	}
	return []int{c.Job}, nil
}

func (t *repairTasks) gather(ctx context.Context, c call) ([]int, error) {
	step := func(part string) ([]int, error) {
		return task.Step(ctx, part, func(ctx context.Context) ([]int, error) { return t.work(ctx, call{c.Job, part}) })
	}
	result, err := step(firstStep)
	if err != nil {
		return nil, err
	}
	member := repairTask("member")
	members, err := magne.Gather(ctx, "members", 24*time.Hour, member.With(call{c.Job, member1}), member.With(call{c.Job, member2}))
	if err != nil {
		return nil, err
	}
	for _, m := range members {
		if c.Part == strict && m.State != store.Done {
			return nil, task.Discard(errors.New("a member has not succeeded"))
		}
		result = append(result, m.Result...)
	}
	rest, err := step(secondStep)
	return append(result, rest...), err
}
