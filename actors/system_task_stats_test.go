package actors

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func TestFailingTasks(t *testing.T) {
	run := func(_ context.Context, m *task.Message) error {
		switch string(m.Args) {
		case `["good"]`:
			return nil
		case `["later"]`:
			return task.Retry(errors.New("not yet"), 10*time.Second)
		}
		return errors.New("refused")
	}
	jobs := func(name, arg string, ids ...string) (bodies []string) {
		for _, id := range ids {
			bodies = append(bodies, fmt.Sprintf(`{"task":%q,"args":[%q],"id":%q}`, name, arg, id))
		}
		return bodies
	}
	bad := jobs("a", "bad", "1", "2", "3")
	good := jobs("a", "good", "4")
	for name, c := range map[string]struct {
		bodies []string
		events string
		want   []string
	}{
		"another task works":     {bodies: slices.Concat(bad, jobs("b", "good", "5")), want: []string{"a"}},
		"two tasks":              {bodies: slices.Concat(bad, jobs("b", "bad", "5", "6", "7")), want: []string{"a", "b"}},
		"it has worked before":   {bodies: slices.Concat(good, bad), want: []string{"a"}},
		"equal events":           {bodies: []string{"1", "1", "1"}, events: "a", want: []string{"a"}},
		"two bad events":         {bodies: []string{"1", "2"}, events: "a"},
		"two bad jobs":           {bodies: bad[:2]},
		"bad jobs of a batch":    {bodies: slices.Concat(slices.Repeat(good, 200), bad, good)},
		"snoozes":                {bodies: jobs("a", "later", "1", "2", "3")},
		"messages without tasks": {bodies: []string{"1", "2", "3"}},
	} {
		for _, attempts := range []int{1, 3, 20} {
			t.Run(fmt.Sprint(name, "/", attempts), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := start(t, Pool{
						Mux: handlers(map[string]task.HandlerFunc{"a": run, "b": run}), Events: Events{Task: c.events},
						Retry: Retry{MaxAttempts: attempts, Delay: DelayMemory, Backoff: supervisor.Backoff{Initial: time.Second, Max: 10 * time.Second, Factor: 2}},
					})
					for _, body := range c.bodies {
						r.broker.Put("work", broker.Publication{Body: []byte(body)})
						wait(time.Millisecond)
					}
					wait(time.Minute)
					var got []string
					for _, f := range r.stats().FailingTasks {
						got = append(got, f.Name)
					}
					if !slices.Equal(got, c.want) {
						t.Errorf("got the failing tasks %q, want %q", got, c.want)
					}
					r.expect(r.finish())
				})
			})
		}
	}
}

func TestRetriesOfFrameworksAreNotNewJobs(t *testing.T) {
	for _, name := range []string{"celery", "dramatiq"} {
		for retries := range int32(2) {
			x := &run{message: new(broker.Delivery), generation: &generation{pool: new(pool)}}
			x.disposition = noDisposition
			x.generation.pool.Codec, _ = codec.ByName(name)
			x.message.Headers = map[string]any{"task": "a", "retries": retries}
			x.message.Body = fmt.Appendf(nil, `{"actor_name":"a","options":{"retries":%d}}`, retries)
			if got := x.hasFailedBefore(); got != (retries > 0) {
				t.Errorf("%s after %d retries: got %v", name, retries, got)
			}
		}
	}
}

func TestFailingDurableTask(t *testing.T) {
	withDurable(t, map[string]task.HandlerFunc{"order": func(ctx context.Context, m *task.Message) error {
		if _, err := task.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil }); err != nil {
			return err
		}
		if strings.HasPrefix(m.ID, "waits") {
			_, err := task.WaitFor[any](ctx, "approval", time.Hour)
			return err
		}
		ctx = task.WithRetry(ctx, task.RetryPolicy{MaxAttempts: 100, Initial: time.Second, Max: 5 * time.Second})
		_, err := task.Step(ctx, "ship", func(context.Context) (int, error) { return 0, errors.New("no stock") })
		return err
	}}, func(r *stepsRig) {
		for _, id := range []string{"waits 1", "a", "b", "c"} {
			r.send(id, "order")
			wait(5 * time.Second)
		}
		wait(time.Minute)
		r.want("failing tasks", len(r.stats().FailingTasks), 1)
		r.send("waits 2", "order")
		wait(time.Minute)
		r.want("failing tasks after a job has reached its wait", len(r.stats().FailingTasks), 0)
	})
}

func anyTask(string) bool { return true }

func (t *taskHistories) at(now time.Time) (s PoolStats) {
	t.fill(&s, now)
	return s
}

func TestFailingTaskAfterARestart(t *testing.T) {
	var all taskHistories
	now := time.Now()
	for id := range uint32(3) {
		all.note(&endedAttempt{task: "a", outcome: attemptFailed, ended: now, job: id, isRepeat: true, retryAfter: time.Hour}, anyTask)
	}
	if got := all.at(now.Add(time.Minute)).FailingTasks; got != nil {
		t.Errorf("after the retries of old jobs: got %+v, want none", got)
	}
	for range 3 {
		all.note(&endedAttempt{task: "a", outcome: attemptFailed, ended: now}, anyTask)
	}
	all.note(&endedAttempt{task: "a", outcome: attemptOther}, anyTask)
	for after, want := range map[time.Duration]int{29 * time.Second: 0, 30 * time.Second: 1, 69 * time.Minute: 1, 70 * time.Minute: 0} {
		if got := all.at(now.Add(after)).FailingTasks; len(got) != want || want == 1 && got[0].HasSucceeded {
			t.Errorf("after %v: got %+v, want %d without a success", after, got, want)
		}
	}
	all.note(&endedAttempt{task: "a", outcome: attemptSucceeded}, anyTask)
	if got := all.at(now.Add(time.Minute)).FailingTasks; got != nil {
		t.Errorf("after a success: got %+v, want none", got)
	}
}

func TestTaskThatFailsAtRandom(t *testing.T) {
	var all taskHistories
	now := time.Now()
	isFailingAfter := func(outcome attemptOutcome) bool {
		all.note(&endedAttempt{task: "a", outcome: outcome, ended: now}, anyTask)
		now = now.Add(time.Minute)
		return all.at(now).FailingTasks != nil
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 10_000 {
		outcome := []attemptOutcome{attemptSucceeded, attemptFailed}[random.IntN(2)]
		if isFailingAfter(outcome) && i >= 10 { // at first, the task's failure rate is unknown
			t.Fatalf("the task is failing after job %d", i)
		}
	}
	if !slices.ContainsFunc(slices.Repeat([]attemptOutcome{attemptFailed}, 18), isFailingAfter) {
		t.Error("the task is not failing after 18 failures in a row")
	}
}

func TestWhichFailedJobsCount(t *testing.T) {
	start := time.Now()
	at := func(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }
	// three is an attempt of each of three jobs, from one second to another.
	three := func(a endedAttempt, began, ended int) (all []endedAttempt) {
		for job := range uint32(3) {
			a.job = job
			a.hasID = true
			a.ended = at(ended)
			a.took = at(ended).Sub(at(began))
			all = append(all, a)
		}
		return all
	}
	success := three(endedAttempt{outcome: attemptSucceeded}, 5, 5)
	early := three(endedAttempt{outcome: attemptFailed}, 4, 10)
	failed := three(endedAttempt{outcome: attemptFailed}, 6, 10)
	snoozed := three(endedAttempt{outcome: attemptSnoozed}, 11, 11)
	failedAgain := three(endedAttempt{outcome: attemptFailed, isRepeat: true}, 12, 12)
	manyEarly := slices.Repeat([]endedAttempt{{outcome: attemptFailed, job: 9, ended: at(10), took: 6 * time.Second}}, maxFailedJobs)
	for name, c := range map[string]struct {
		attempts []endedAttempt
		want     bool
	}{
		"they began after the success":       {slices.Concat(success, failed), true},
		"they began before the success":      {slices.Concat(success, early, failedAgain), false},
		"they outnumber the successes":       {slices.Concat(success[:2], early), true},
		"a late job follows many early ones": {slices.Concat(success, manyEarly, failed[:1]), true},
		"late jobs replace the early ones":   {slices.Concat(slices.Repeat(success, 20), manyEarly, failed), true},
		"they have snoozed since":            {slices.Concat(failed, snoozed), false},
		"they have failed after that":        {slices.Concat(failed, snoozed, failedAgain), true},
		"a later step has failed":            {slices.Concat(failed, three(endedAttempt{outcome: attemptFailed, progressed: true}, 11, 11)), false},
		"the second step has failed":         {three(endedAttempt{outcome: attemptFailed, progressed: true}, 1, 1), true},
	} {
		var all taskHistories
		for _, a := range c.attempts {
			a.task = "a"
			all.note(&a, anyTask)
		}
		if got := all.at(at(60)).FailingTasks != nil; got != c.want {
			t.Errorf("%s: got failing %t, want %t", name, got, c.want)
		}
	}
}

func TestAFailingTaskCountsItsDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Retry: Retry{MaxAttempts: 2}, Mux: handlers(map[string]task.HandlerFunc{
			"a": func(context.Context, *task.Message) error { return errFlaky },
		})})
		r.put(3, "a")
		wait(time.Minute)
		if got := r.stats().FailingTasks; len(got) != 1 || got[0].FailedInARow != 6 || got[0].DeadLetters != 3 {
			t.Errorf("got %+v, want 6 failed attempts and 3 dead letters", got)
		}
		r.expect(r.finish())
	})
}

func TestDeclaredTasksStartAtZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"rare": sleeper(0), "used": sleeper(0)})})
		r.put(1, "used")
		wait(time.Second)
		want := []TaskStats{{Name: "used", Succeeded: Attempts{Count: 1}}, {Name: "rare"}}
		if got := r.stats().Tasks; !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		r.expect(r.finish())
	})
	var many []string
	for i := range maxCountedTasks + 1 {
		many = append(many, fmt.Sprint(i))
	}
	if got := withUnusedTasks(nil, many); got != nil {
		t.Errorf("got %d tasks, want none if they exceed the limit", len(got))
	}
}

func TestTheRecordHasTheFailedAttemptOfAStep(t *testing.T) {
	withDurable(t, map[string]task.HandlerFunc{"order": func(ctx context.Context, m *task.Message) error {
		ctx = task.WithRetry(ctx, task.RetryPolicy{Initial: time.Hour, Max: time.Hour})
		_, err := task.Step(ctx, "ship", func(context.Context) (int, error) {
			if m.ID == "snoozes" {
				return 0, task.Retry(errors.New("not yet"), time.Hour)
			}
			return 0, errors.New("no stock")
		})
		return err
	}}, func(r *stepsRig) {
		for id, want := range map[string][]string{"fails": {`attempt 1 of the step "ship": no stock`}, "snoozes": nil} {
			r.send(id, "order")
			wait(time.Minute)
			record, err := r.records.Get(r.t.Context(), id)
			r.check(err)
			var got []string
			for _, f := range record.Failures {
				got = append(got, f.Message)
			}
			if !slices.Equal(got, want) {
				r.t.Errorf("%s: got the failures %q, want %q", id, got, want)
			}
		}
	})
}

func TestTaskStatsAreLimited(t *testing.T) {
	var all taskHistories
	for i := range 6000 {
		all.note(&endedAttempt{task: fmt.Sprint(i % 3000), outcome: attemptFailed}, anyTask)
	}
	got := all.at(time.Now()).Tasks
	if len(got) != 201 || got[0].Failed.Count != 2 || got[200].Failed.Count != 5600 || len(all.byName) > maxTrackedTasks {
		t.Errorf("got %d histories and %+v, want 200 tasks and the sum of the others", len(all.byName), got)
	}
}

func TestTaskStats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Timeout: 3 * time.Second, AbandonAfter: time.Second, Retry: Retry{MaxAttempts: 1}, Mux: handlers(map[string]task.HandlerFunc{
			"good":  sleeper(2 * time.Second),
			"later": func(context.Context, *task.Message) error { return task.Retry(errors.New("503"), time.Hour) },
			"hangs": func(context.Context, *task.Message) error {
				<-time.After(9 * time.Second)
				return nil
			},
		})})
		for _, name := range []string{"good", "unknown", "hangs", "later"} {
			r.put(1, name)
			wait(10 * time.Second)
		}
		want := []TaskStats{
			{Name: "good", Succeeded: Attempts{1, 2}},
			{Name: "hangs", Failed: Attempts{1, 4}},
			{Name: "later", Snoozed: Attempts{1, 0}},
			{Name: "(other)", Failed: Attempts{1, 0}},
		}
		if got := r.stats().Tasks; !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		r.expect(r.finish())
	})
}

func TestUnreadableEventsCountForTheirTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Events: Events{Task: "on_order"}, Mux: handlers(map[string]task.HandlerFunc{"on_order": sleeper(0)})})
		for range maxFailedJobs {
			r.broker.Put("work", broker.Publication{Body: []byte("{")})
		}
		wait(2 * failingGrace)
		got := r.stats()
		want := []TaskStats{{Name: "on_order", Failed: Attempts{Count: maxFailedJobs}}}
		if !slices.Equal(got.Tasks, want) || len(got.FailingTasks) > 0 {
			t.Errorf("got %+v and %+v, want %+v and no failing task", got.Tasks, got.FailingTasks, want)
		}
		if err := r.finish(); err != nil {
			t.Error(err)
		}
	})
}

func TestAnExpectedErrorIsNoSuccess(t *testing.T) {
	v := deadLetter(1, reasonDiscarded, errFlaky)
	v.expect(process.Expected)
	var got TaskStats
	got.add(&endedAttempt{outcome: v.outcomeOfAck()})
	if want := (TaskStats{Other: Attempts{Count: 1}}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
