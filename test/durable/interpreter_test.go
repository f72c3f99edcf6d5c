package durable

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

var (
	interpretJob = magne.Func[*testCase, result]{Name: "interpret", Queue: "work", Durable: true}
	childJob     = magne.Func[[]string, any]{Name: "child", Queue: "work"}
)

// goWorker runs in a copy of the test binary.
func goWorker() error {
	mux := task.NewMux()
	mux.Handle("interpret", task.FuncResult(interpreter(200*time.Millisecond)))
	mux.SetPolicy("interpret", task.Policy{Durable: true})
	mux.Handle("child", task.Func(func(_ context.Context, args []string) error { log(args[0], "child", args[1]); return nil }))
	mux.Handle("unique", task.Func(func(_ context.Context, c *testCase) error { log(c.Log, "child", "unique"); return nil }))
	mux.SetPolicy("unique", task.Policy{Unique: "task"})
	return child.Serve(context.Background(), mux, child.Options{Concurrency: 30})
}

type goRun struct {
	*testCase
	slowBackoff time.Duration

	mu sync.Mutex
	result
}

func interpreter(slowBackoff time.Duration) func(context.Context, *testCase) (result, error) {
	return func(ctx context.Context, c *testCase) (result, error) {
		r := &goRun{testCase: c, slowBackoff: slowBackoff, result: result{Calls: map[string]int{}}}
		log(c.Log, "run")
		if c.count("effect /deploy") > 0 {
			c.Ops = c.Changed
		}
		err := r.sequence(ctx, c.Ops, "/")
		return r.result, err
	}
}

func (r *goRun) sequence(ctx context.Context, ops []op, prefix string) error {
	for _, o := range ops {
		if err := r.do(ctx, o, prefix+cmp.Or(o.ID, o.Name)); err != nil {
			return err
		}
	}
	return nil
}

func milliseconds(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func (r *goRun) do(ctx context.Context, o op, token string) (err error) {
	switch o.Op {
	case "step":
		err = r.step(ctx, o, token)
	case "sleep":
		err = task.Sleep(ctx, o.Name, milliseconds(o.MS))
	case "wait":
		var value int
		_, value, err = task.WaitForAny[int](ctx, milliseconds(o.MS), o.Names...)
		token += fmt.Sprint("=", value)
	case "send":
		_, err = childJob.Send(ctx, magne.OnSuccess{}, []string{r.Log, token, map[bool]string{true: rand.Text()}[o.Random]})
	case "gather":
		_, err = magne.Gather(ctx, o.Name, time.Hour, slices.Repeat([]magne.Chain[any]{childJob.With([]string{r.Log, token})}, o.N)...)
	case "loop":
		for i := 0; i < o.N && err == nil; i++ {
			err = r.sequence(ctx, o.Body, fmt.Sprint(token, "-", i, "/"))
		}
	case "try":
		if err = r.sequence(ctx, o.Body, token+"?/"); errors.Is(err, task.ErrStepFailed) || errors.Is(err, task.ErrWaitTimeout) {
			if !o.Raises {
				err = nil
			}
			err = errors.Join(err, r.sequence(ctx, o.Catch, token+"!/"))
		}
	case "all":
		group, ctx := errgroup.WithContext(ctx)
		for _, ops := range o.Branches {
			group.Go(func() error { return r.sequence(ctx, ops, token+"/") })
		}
		err = group.Wait()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.Trace = append(r.Trace, token)
	}
	return err
}

func (r *goRun) step(ctx context.Context, o op, token string) error {
	backoff := 10 * time.Millisecond
	if o.Slow {
		backoff = r.slowBackoff
	}
	r.mu.Lock()
	r.Calls[token] = 0
	r.mu.Unlock()
	ctx = task.WithRetry(ctx, task.RetryPolicy{MaxAttempts: o.Attempts, Initial: backoff, Max: backoff})
	ctx = task.WithStepTimeout(ctx, milliseconds(o.Timeout))
	got, err := task.Step(ctx, o.Name, func(ctx context.Context) (string, error) {
		log(r.Log, "attempt", token)
		if o.Hangs > 0 && r.count("attempt "+token+"\n") <= o.Hangs {
			<-ctx.Done()
		}
		<-time.After(milliseconds(o.MS))
		for o.Until != "" && r.count("/"+o.Until+"\n") == 0 && ctx.Err() == nil {
			<-time.After(10 * time.Millisecond)
		}
		attempt := r.count("attempt " + token + "\n")
		if attempt <= o.Fails && o.Limited {
			return "", task.RateLimited(nil, 10*time.Millisecond)
		}
		if attempt <= o.Fails || ctx.Err() != nil {
			return "", cmp.Or(ctx.Err(), fmt.Errorf("attempt %d", attempt))
		}
		log(r.Log, "effect", token)
		return token + strings.Repeat(" ", max(o.Size-len(token), 0)), nil
	})
	if err != nil {
		return err
	}
	if got = strings.TrimSpace(got); got != token {
		return task.Discard(fmt.Errorf("%s has got the result of %s", token, got))
	}
	log(r.Log, "saw", token)
	return nil
}
