package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// withPolicy is like withThrottle, but the limit is the policy of the task "call". The pool also has
// a task "free" without a limit, whose jobs are counted under their id.
func withPolicy(t *testing.T, systems int, policy task.Policy, takes time.Duration, test func(*throttled), change ...func(*Pool)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &throttled{T: t, takes: takes, began: map[string][]time.Time{}, running: map[string]int{}}
		var err error
		f.limit, err = limitOf(policy)
		f.check(err)
		b, err := embedded.Open(embedded.Options{})
		f.check(err)
		defer b.Close()
		f.session, err = amqp.Local(b.Dial).Dial(t.Context())
		f.check(err)
		defer f.session.Close(t.Context())
		var ended sync.WaitGroup
		defer ended.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for range systems {
			mux := handlers(map[string]task.HandlerFunc{"call": f.call, "free": f.free})
			mux.SetPolicy("call", policy)
			pool := withQueue(Pool{Queue: amqp.QuorumQueue("work"), Slots: 4, Rise: UsualRise, Mux: mux})
			for _, each := range change {
				each(&pool)
			}
			s, err := New(Options{Logger: slog.New(slog.NewTextHandler(&f.log, nil)), Dialer: amqp.Local(b.Dial), Pools: []Pool{pool}})
			f.check(err)
			ended.Go(func() { s.Run(ctx) })
			<-s.Ready()
			f.systems = append(f.systems, s)
		}
		test(f)
	})
}

func (f *throttled) free(_ context.Context, m *task.Message) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.began[m.ID] = append(f.began[m.ID], time.Now())
	return nil
}

func (f *throttled) putFree(n int) {
	for range n {
		f.check(broker.PublishAndWait(f.Context(), f.session, &broker.Publication{RoutingKey: "work", Body: []byte(`{"task":"free","id":"free"}`)}))
	}
}

func TestATasksLimitHoldsAcrossInstancesAndOtherTasksPassItsBacklog(t *testing.T) {
	for name, policy := range map[string]task.Policy{"rate": {RateLimit: "10/s", Burst: 2}, "running": {MaxRunning: 1}} {
		t.Run(name, func(t *testing.T) {
			withPolicy(t, 2, policy, 100*time.Millisecond, func(f *throttled) {
				f.put("work", "a", 400)
				f.putFree(20)
				f.after(3*time.Second, "free", 20)
				f.after(time.Minute, "a", 400)
			})
		})
	}
}

func TestATasksLimitAppliesToEachKey(t *testing.T) {
	withPolicy(t, 2, task.Policy{MaxRunning: 1, Per: "arg:0"}, time.Second, func(f *throttled) {
		f.put("work", "a", 200)
		f.put("work", "b", 3)
		f.after(8*time.Second, "b", 3)
		f.after(0, "a", 5)
	})
}

func TestAPausedPoolReportsTheThrottleThatHasDeferredItsJobs(t *testing.T) {
	withPolicy(t, 1, task.Policy{RateLimit: "1/m", Per: "arg:0"}, 0, func(f *throttled) {
		f.put("work", "a", 400)
		f.after(10*time.Second, "a", 1)
		s := f.systems[0]
		f.check(s.Pause(f.Context(), s.Stats()[0].Pool))
		wait(time.Second)
		if got := s.Stats()[0]; got.Deferred == 0 || got.Throttle == nil || got.Throttle.Name != TaskThrottle+"call" {
			f.Errorf("got %d deferred jobs and the throttle %+v, want some and the throttle of the task", got.Deferred, got.Throttle)
		}
	})
}

func TestFairQueuingHoldsIfATasksLimitHasAnotherKey(t *testing.T) {
	withPolicy(t, 1, task.Policy{MaxRunning: 1, Per: "arg:1"}, time.Second, func(f *throttled) {
		f.mu.Lock()
		f.limit = Throttle{} // it is checked by id, which is the tenant here
		f.mu.Unlock()
		for user := range 510 {
			tenant := map[bool]string{true: "large", false: "small"}[user < 500]
			body := fmt.Appendf(nil, `{"task":"call","id":%q,"args":[%[1]q,%d]}`, tenant, user)
			f.check(broker.PublishAndWait(f.Context(), f.session, &broker.Publication{RoutingKey: "work", Body: body}))
		}
		f.after(10*time.Second, "small", 10)
		f.after(4*time.Minute, "large", 500)
	}, func(p *Pool) { p.Fair = "arg:0" })
}

func TestAConfiguredThrottleOverridesATasksLimitUntilItIsRemoved(t *testing.T) {
	withPolicy(t, 1, task.Policy{RateLimit: "1/m", Burst: 1, MaxRunning: 2}, time.Millisecond, func(f *throttled) {
		s := f.systems[0]
		f.put("work", "a", 20)
		f.after(2*time.Second, "a", 1)
		if got := s.Inspect("router:work").Throttle; got == nil || got.Name != "task:call" || got.Waiting != 19 {
			f.Errorf("got the throttle %+v, want 19 jobs that wait for task:call", got)
		}
		f.mu.Lock()
		f.limit = Throttle{Running: 2}
		f.mu.Unlock()
		f.check(s.Fleet().SetThrottles(map[string]Throttle{"task:call": {Rate: 100}}))
		f.after(2*time.Second, "a", 20)
		wantPolicies(f.T, s, "call", "rate_limit 100/s configuration", "max_running 2 code")

		f.check(s.Fleet().SetThrottles(map[string]Throttle{"task:call": {}}))
		wait(2 * time.Second)
		wantPolicies(f.T, s, "call", "rate_limit 1/m code", "burst 1 code", "max_running 2 code")
	})
}

func TestJobsThatWaitForARemovedThrottleStart(t *testing.T) {
	withPolicy(t, 1, task.Policy{}, 0, func(f *throttled) {
		fleet := f.systems[0].Fleet()
		f.check(fleet.SetThrottles(map[string]Throttle{"task:free": {Rate: 1.0 / 3600}}))
		f.putFree(5)
		f.after(5*time.Second, "free", 1)
		if got := f.systems[0].Stats()[0].Acked; got != 1 {
			f.Errorf("got %d jobs done, want 1", got)
		}
		f.check(fleet.SetThrottles(map[string]Throttle{"task:free": {}}))
		f.after(time.Second, "free", 5)
	})
}

func wantPolicies(t *testing.T, s *System, name string, want ...string) {
	t.Helper()
	var got []string
	for _, p := range s.Inspect("router:work").Policies {
		if p.Task == name {
			got = append(got, p.Key+" "+p.Value+" "+p.From)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the policies of %s (-want +got):\n%s", name, diff)
	}
}

func TestTheConfigurationOverridesOnlyTheRetryFieldsThatItSets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := make(chan time.Time, 10)
		mux := handlers(map[string]task.HandlerFunc{"fail": func(context.Context, *task.Message) error {
			attempts <- time.Now()
			return errors.New("no")
		}})
		mux.SetPolicy("fail", task.Policy{Retry: &task.RetryPolicy{MaxAttempts: 9, Initial: time.Minute, Jitter: new(0.0)}})
		r := start(t, Pool{Mux: mux, Retry: Retry{Delay: DelayMemory, Tasks: map[string]Retry{"fail": {MaxAttempts: 2}}}})
		r.put(1, "fail")
		first := <-attempts
		if got := (<-attempts).Sub(first); got != time.Minute {
			t.Errorf("got a retry after %v, want it after a minute, although the pool's longest wait is 30 s", got)
		}
		wait(time.Hour)
		if len(attempts) > 0 {
			t.Errorf("got %d attempts, want 2", 2+len(attempts))
		}
		wantPolicies(t, r.system, "fail", "retry.max_attempts 2 configuration", "retry.initial 1m0s code", "retry.jitter 0 code")
		if err := r.finish(); err != nil {
			t.Error(err)
		}
	})
}

func TestAnErrorClassMatchesItsSubclassesButAPatternDoesNot(t *testing.T) {
	err := &process.TaskError{Kind: "Expired", Bases: "Expired shop.Expired Declined shop.Declined Exception"}
	for pattern, want := range map[string]action{"Declined": deadLetterIt, "shop.Declined": deadLetterIt, "Exp*": deadLetterIt, "*Exception": retryIt, "bank.Declined": retryIt} {
		if got := judge(&Retry{MaxAttempts: 5, DiscardOn: []string{pattern}}, history{attempt: 1}, err, nil, 0).action; got != want {
			t.Errorf("discard_on %s: got the action %d, want %d", pattern, got, want)
		}
	}
}

func TestAnInvalidPolicyPreventsTheStart(t *testing.T) {
	for want, policy := range map[string]task.Policy{
		"unique needs job records": {Unique: "task"},
		`unique is "user"`:         {Unique: "user"},
		`rate_limit is "10"`:       {RateLimit: "10"},
		"would let no job start":   {RateLimit: "0/s"},
		"burst needs rate_limit":   {Burst: 3},
		"per needs rate_limit":     {Per: "task"},
		`per is "tenant"`:          {MaxRunning: 1, Per: "tenant"},
		"must not be below":        {Retry: &task.RetryPolicy{Initial: time.Minute, Max: time.Second}},
		`the nearest is "mail"`:    {MaxRunning: 1},
	} {
		mux := handlers(map[string]task.HandlerFunc{"mail": sleeper(0)})
		name := "mail"
		if strings.Contains(want, "nearest") {
			name = "mial"
		}
		mux.SetPolicy(name, policy)
		_, err := New(Options{Dialer: fakebroker.New(), Pools: []Pool{withQueue(Pool{Mux: mux})}})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSettingsForUnknownTasksRaiseWarningsAndCorrectOnesDoNot(t *testing.T) {
	for name, want := range map[string]int{"charge": 0, "chrage": 3} {
		var log lockedLog
		mux := handlers(map[string]task.HandlerFunc{"charge": sleeper(0), name + task.FailureHookSuffix: sleeper(0)})
		pool := withQueue(Pool{Mux: mux, Retry: Retry{Tasks: map[string]Retry{name: {MaxAttempts: 1}}}})
		s, err := New(Options{
			Dialer: fakebroker.New(), Pools: []Pool{pool}, Throttles: map[string]Throttle{"task:" + name: {Running: 1}},
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		n := new(supervisor.Node)
		s.pools.all()[0].inspectPolicyWarnings(n)
		n.Warnings = append(n.Warnings, s.fleet.unusedThrottles()...)
		if logged := strings.Count(log.text.String(), `the nearest is \"charge\"`); len(n.Warnings) != want || logged != want {
			t.Errorf("%s: got the warnings %v, of which %d are logged, want %d", name, n.Warnings, logged, want)
		}
	}
}
