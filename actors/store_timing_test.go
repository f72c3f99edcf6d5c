package actors

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

// afterOneJob runs test at the moment when the outcome of a job has been committed.
func afterOneJob(t *testing.T, test func(*stepsRig)) {
	tasks := map[string]task.HandlerFunc{
		"empty": func(context.Context, *task.Message) error { return nil },
		"fail":  func(context.Context, *task.Message) error { return task.Discard(errors.New("invalid")) },
		"short": func(context.Context, *task.Message) error {
			<-time.After(2 * time.Millisecond)
			return nil
		},
	}
	withSteps(t, jobstore.Options{}, tasks, func(r *stepsRig) {
		wait(idleFor)
		r.send("first", "empty")
		synctest.Wait()
		r.want("the first job", r.get("first").State, jobstore.Done)
		test(r)
	})
}

func (r *stepsRig) timeOfWait(s *jobstore.Store, id string) time.Duration {
	began := time.Now()
	record, err := s.Wait(r.t.Context(), id)
	r.check(err)
	r.want("state", record.State, jobstore.Done)
	return time.Since(began)
}

func TestOutcomesThatNobodyWaitsForShareACommit(t *testing.T) {
	afterOneJob(t, func(r *stepsRig) {
		for i := range 4 {
			r.send(fmt.Sprint(i), "empty")
			wait(time.Millisecond)
		}
		r.want("unacked messages before the commit", r.broker.Unsettled(), 4)
		wait(time.Millisecond)
		synctest.Wait()
		r.want("finished records", r.rows("magne_job WHERE state = 'done'"), 5)
	})
}

func TestBatchedOutcomesDoNotHoldUpThePool(t *testing.T) {
	afterOneJob(t, func(r *stepsRig) {
		for i := range 50 {
			r.send(fmt.Sprint(i), "empty")
			synctest.Wait()
		}
		r.want("jobs that have started without any time passing", r.rows("magne_job"), 51)
	})
}

func TestOutcomeOfACallIsCommittedImmediately(t *testing.T) {
	afterOneJob(t, func(r *stepsRig) {
		p := broker.Publication{Body: []byte(`{"task":"empty"}`)}
		p.MessageID = "call"
		p.ReplyTo = "replies"
		p.CorrelationID = "1"
		r.broker.Put("work", p)
		synctest.Wait()
		r.want("state", r.get("call").State, jobstore.Done)
	})
}

func TestOutcomeOfADeadLetterIsCommittedImmediately(t *testing.T) {
	afterOneJob(t, func(r *stepsRig) {
		r.send("a", "fail")
		synctest.Wait()
		r.want("state", r.get("a").State, jobstore.Failed)
	})
}

func TestOutcomeThatAnotherJobWaitsForIsCommittedImmediately(t *testing.T) {
	for _, job := range []jobstore.Job{
		{ID: "unique", Key: "key"},
		{ID: "member", Member: jobstore.Membership{Parent: "first", Name: "part"}},
	} {
		afterOneJob(t, func(r *stepsRig) {
			c, _, err := r.records.Claim(r.t.Context(), job)
			r.check(err)
			r.records.SetUrgency(c, jobrecord.Batched)
			r.records.Finish(c, jobstore.Outcome{State: jobstore.Done}, nil)
			synctest.Wait()
			r.want(job.ID, r.get(job.ID).State, jobstore.Done)
		})
	}
}

func TestWaitReturnsWhenTheJobEnds(t *testing.T) {
	afterOneJob(t, func(r *stepsRig) {
		r.send("running", "short")
		r.want("the wait for a running job", r.timeOfWait(r.records, "running"), 2*time.Millisecond)

		r.send("ended", "empty")
		synctest.Wait()
		r.want("the wait for a batched outcome", r.timeOfWait(r.records, "ended"), time.Duration(0))
	})
}

func TestWaitSoonFindsAShortJobOfAnotherInstance(t *testing.T) {
	afterOneJob(t, func(r *stepsRig) {
		other, err := jobstore.Open(r.t.Context(), r.db, jobstore.Options{})
		r.check(err)
		r.send("a", "short")
		if took := r.timeOfWait(other, "a"); took > 15*time.Millisecond {
			r.t.Errorf("the wait took %v", took)
		}
	})
}
