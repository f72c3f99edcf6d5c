package actors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

var orderedByKey = task.Policy{MaxRunning: 1, Per: "arg:0"}

// ask sends a request to the job store.
func (r *backlogRig) ask(m *task.Message, changes ...func(*broker.Publication)) (json.RawMessage, error) {
	ctx := r.t.Context()
	p, err := publisher.New(publisher.Options{Dialer: r.dialer})
	r.check(err)
	defer p.Close(ctx)
	out, err := p.Task(broker.Queue{Name: jobstore.Queue}, m)
	r.check(err)
	for _, change := range changes {
		change(out)
	}
	call, err := p.Begin(ctx, out)
	r.check(err)
	return call.Result(ctx)
}

func holdRequest(key string, d time.Duration) *task.Message {
	return &task.Message{Name: job.TaskHold, Kwargs: fmt.Appendf(nil, `{"task":"call","key":%q,"seconds":%v}`, key, d.Seconds())}
}

// hold holds a key of the task "call", or releases it if d is 0.
func (r *backlogRig) hold(key string, d time.Duration) {
	r.t.Helper()
	_, err := r.ask(holdRequest(key, d))
	r.check(err)
}

func (r *backlogRig) wantHeld(want ...string) {
	r.t.Helper()
	raw, err := r.ask(&task.Message{Name: job.TaskHolds})
	r.check(err)
	var list job.HoldList
	r.check(json.Unmarshal(raw, &list))
	var got []string
	for _, h := range list.Holds {
		got = append(got, h.Key)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("got the held keys %q, want %q", got, want)
	}
}

func (r *backlogRig) heldInTree() []supervisor.Holds {
	var all []supervisor.Holds
	var visit func(*supervisor.Node)
	visit = func(n *supervisor.Node) {
		all = append(all, n.Holds...)
		for _, child := range n.Children {
			visit(child)
		}
	}
	visit(r.system.Tree())
	return all
}

func TestAHeldKeyWaitsInOrderWhileOthersRun(t *testing.T) {
	for name, c := range map[string]struct {
		policy task.Policy
		fair   Key
	}{
		"max_running":          {orderedByKey, ""},
		"quota":                {task.Policy{MaxRunning: 1, RateLimit: "1000/h", Burst: 1000, Per: "arg:0"}, ""},
		"fair by the same key": {orderedByKey, "arg:0"},
		"fair by another key":  {orderedByKey, "task"},
	} {
		t.Run(name, func(t *testing.T) {
			withBacklog(t, c.policy, 10*time.Millisecond, func(r *backlogRig) {
				r.start(func(o *Options) { o.Pools[0].Fair = c.fair })
				r.hold("a", 24*time.Hour)
				r.put("a", 1, 200)
				r.put("b", 1, 10)
				r.runsAfter(time.Second, 10)
				r.put("a", 201, 205, withoutID)
				r.runsAfter(2*time.Minute, 10)
				r.wantStored(205)
				if got := supervisor.Warnings(r.system.Tree()); len(got) > 0 {
					t.Errorf("got the warnings %v, want none", got)
				}
				record, err := r.records.Get(r.t.Context(), "a7")
				r.check(err)
				if want := (jobstore.StepKey{Name: "task:call", Kind: jobrecord.KindHold}); !slices.Contains(record.WaitsFor, want) {
					t.Errorf("got %v, want it to wait for %v", record.WaitsFor, want)
				}
				r.hold("a", 0)
				r.put("a", 206, 210)
				if ran := r.runsAfter(10*time.Second, 220)[10:]; !slices.IsSorted(ran) {
					t.Errorf("got %v, want the order of sending", ran)
				}
				r.wantStored(0)
				r.wantHeld()
			})
		})
	}
}

func TestAHoldStopsPrefetchedAndLeasedJobsButNotTheRunningOne(t *testing.T) {
	for name, after := range map[string]time.Duration{"prefetched": 300 * time.Millisecond, "leased": 4500 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			withBacklog(t, orderedByKey, time.Second, func(r *backlogRig) {
				r.start()
				r.hold("other", time.Hour) // its answer shows that the instance is ready
				r.put("a", 1, 20)
				begun := int(after/time.Second) + 1
				r.runsAfter(after, begun)
				r.hold("a", time.Minute)
				r.runsAfter(59*time.Second, begun)
				r.wantStored(20 - begun)
				if ran := r.runsAfter(25*time.Second, 20); !slices.IsSorted(ran) { // the hold has ended by itself
					t.Errorf("got %v, want the order of sending", ran)
				}
			})
		})
	}
}

func TestAHoldAppliesToAllInstancesAndOutlastsThemAndAReset(t *testing.T) {
	withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
		first := r.start()
		second := r.start()
		r.hold("a", time.Hour)
		wait(jobrecord.RefreshHoldsEvery)
		r.put("a", 1, 20)
		r.runsAfter(5*time.Second, 0)
		_, err := r.system.fleet.resetThrottle(r.t.Context(), "task:call")
		r.check(err)
		r.runsAfter(5*time.Second, 0)
		first()
		second()
		r.put("a", 21, 30)
		r.put("b", 1, 1)
		r.start()
		r.start()
		r.runsAfter(10*time.Second, 1)
		r.hold("a", 0)
		r.runsAfter(10*time.Second, 31)
	})
}

func TestAnInstanceOfAnotherServiceAcceptsAHoldDuringADeployment(t *testing.T) {
	withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
		stop := r.start()
		r.start(func(o *Options) {
			o.Pools[0] = withQueue(Pool{Name: "other", Queue: amqp.QuorumQueue("other"), Slots: 1, Mux: handlers(map[string]task.HandlerFunc{"other": r.call})})
		})
		wait(3 * time.Second)
		stop()
		wait(time.Minute)
		r.hold("a", time.Hour)
		r.put("a", 1, 3)
		r.put("b", 1, 1)
		r.start()
		r.runsAfter(10*time.Second, 1)
	})
}

func TestAHoldOfAPoolsThrottleAlsoStopsTasksWithTheirOwnLimit(t *testing.T) {
	for name, policy := range map[string]task.Policy{"no limit": {}, "own limit": {MaxRunning: 5}} {
		t.Run(name, func(t *testing.T) {
			withBacklog(t, policy, 0, func(r *backlogRig) {
				r.start(func(o *Options) {
					o.Throttles = map[string]Throttle{"api": {Running: 2, Per: "arg:0"}}
					o.Pools[0].Throttle = "api"
					o.Pools[0].Fair = "arg:0"
				})
				_, err := r.ask(&task.Message{Name: job.TaskHold, Kwargs: []byte(`{"throttle":"api","key":"a","seconds":30}`)})
				r.check(err)
				r.put("a", 1, 5)
				r.put("b", 1, 5)
				r.runsAfter(25*time.Second, 5)
				record, err := r.records.Get(r.t.Context(), "a1")
				r.check(err)
				if want := (jobstore.StepKey{Name: "api", Kind: jobrecord.KindHold}); !slices.Contains(record.WaitsFor, want) {
					t.Errorf("got %v, want it to wait for %v", record.WaitsFor, want)
				}
				r.runsAfter(10*time.Second, 10)
			})
		})
	}
}

func TestTheKeyOfAHoldMatchesStringsAndNumbers(t *testing.T) {
	withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
		r.start()
		for _, key := range []string{"17", "9007199254740993", `é "x"`} {
			r.hold(key, time.Hour)
		}
		for i, value := range []string{`17`, `"17"`, `9007199254740993`, `"\u00e9 \"x\""`, `170`, `9007199254740992`} {
			r.put("job", i, i, func(p *broker.Publication) { p.Body = fmt.Appendf(nil, `{"task":"call","args":[%s]}`, value) })
		}
		if got, want := slices.Sorted(slices.Values(r.runsAfter(5*time.Second, 2))), []string{"[170] false", "[9007199254740992] false"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestHeldJobsStillExpireAndCanBeCancelled(t *testing.T) {
	withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
		r.start()
		r.hold("a", time.Hour)
		r.put("a", 1, 2)
		r.put("a", 3, 3, func(p *broker.Publication) {
			p.Headers = map[string]any{job.HeaderExpires: time.Now().Add(10 * time.Second).Format(time.RFC3339)}
		})
		wait(3 * time.Second)
		_, err := r.records.Cancel(r.t.Context(), "a2")
		r.check(err)
		r.runsAfter(15*time.Second, 0)
		r.wantStored(1)
		for id, want := range map[string]jobstore.State{"a1": jobstore.Waiting, "a2": jobstore.Cancelled, "a3": jobstore.Expired} {
			if got, err := r.records.Get(r.t.Context(), id); err != nil || got.State != want {
				t.Errorf("%s: got %q and %v, want %q", id, got.State, err, want)
			}
		}
	})
}

func TestRetriesAndResumedJobsOfAHeldKeyWait(t *testing.T) {
	for name, pause := range map[string]func(context.Context, *task.Message) error{
		"retry": func(_ context.Context, m *task.Message) error {
			if m.Attempt == 1 {
				return errors.New("the service is down")
			}
			return nil
		},
		"sleep": func(ctx context.Context, _ *task.Message) error { return task.Sleep(ctx, "pause", 2*time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			policy := task.Policy{MaxRunning: 1, Per: "arg:0", Durable: true, Retry: &task.RetryPolicy{Initial: 5 * time.Second}}
			withLimitedAPI(t, policy, 0, func(a *limitedAPI) {
				a.handler = func(ctx context.Context, m *task.Message) error {
					if err := pause(ctx, m); err != nil {
						return err
					}
					return a.backlogRig.call(ctx, m)
				}
				a.start(a.install)
				a.hold("other", time.Hour)
				a.put("a", 1, 1)
				wait(time.Second)
				a.hold("a", time.Hour)
				a.runsAfter(3*time.Minute, 0)
				a.wantStored(1)
				a.hold("a", 0)
				a.runsAfter(2*time.Second, 1)
			})
		})
	}
}

func TestABurstEndsAndLeavesHeldJobsInTheStore(t *testing.T) {
	withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
		stop := r.start()
		r.hold("a", time.Hour)
		r.put("a", 1, 5)
		wait(2 * time.Second)
		stop()
		r.put("a", 6, 100)
		r.put("b", 1, 5)
		r.start(func(o *Options) {
			o.Burst = r.session.(interface {
				QueueLength(context.Context, string) (int, error)
			}).QueueLength
		})
		r.runsAfter(10*time.Second, 5)
		r.wantStored(100)
		if !r.system.pools.all()[0].isDraining() {
			t.Error("got a burst that still runs, want it to have ended")
		}
		r.start()
		r.hold("a", 0)
		if ran := r.runsAfter(10*time.Second, 105)[5:]; !slices.IsSorted(ran) {
			t.Errorf("got %v, want the order of sending", ran)
		}
	})
}

func TestAReleaseDoesNotEndTheHoldOfARefusal(t *testing.T) {
	for _, hidden := range []bool{false, true} {
		withLimitedAPI(t, orderedByKey, time.Minute, func(a *limitedAPI) {
			a.start(a.install, func(o *Options) {
				o.HideBodies = hidden
				o.StoreReaders = []string{"*"}
			})
			a.hold("paused-key", time.Hour)
			want := []supervisor.Holds{
				{Throttle: "task:call", Count: 1, FirstEnd: time.Now().Add(time.Hour).UTC().Truncate(time.Millisecond), Keys: []string{"paused-key"}},
				{Throttle: "task:call", Count: 1, FirstEnd: a.opens.UTC(), Keys: []string{"closed-key"}, RateLimited: true},
			}
			if hidden {
				want[0].Keys = nil
				want[1].Keys = nil
			}
			a.put("closed-key", 1, 3, withoutID)
			a.callsAfter(5*time.Second, 1, 0)
			if got := a.heldInTree(); !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
			a.hold("closed-key", time.Hour)
			a.hold("closed-key", 0)
			a.callsAfter(50*time.Second, 1, 0)
			a.callsAfter(10*time.Second, 1, 3)
			a.wantLogged("-key", 0)
		})
	}
}

func TestAHoldThatWouldHaveNoEffectIsRefused(t *testing.T) {
	const valid = `{"task":"call","key":"a","seconds":60}`
	for want, c := range map[string]struct {
		policy task.Policy
		change func(*Options)
		kwargs string
	}{
		"give the task per":                   {policy: task.Policy{MaxRunning: 1}, kwargs: valid},
		`no instance has a limit for the tas`: {kwargs: valid},
		`no instance has a throttle "call"`:   {policy: orderedByKey, kwargs: `{"throttle":"call","key":"a","seconds":0}`},
		"set store: true":                     {orderedByKey, withoutRecords, valid},
		"add it to store.readers":             {orderedByKey, func(o *Options) { o.StoreReaders = []string{"admin"} }, valid},
		"at most 366 days":                    {policy: orderedByKey, kwargs: `{"task":"call","key":"a","seconds":1e9}`},
		"a hold needs seconds":                {policy: orderedByKey, kwargs: `{"task":"call","key":"a"}`},
		"must not be empty":                   {policy: orderedByKey, kwargs: `{"task":"call","key":"","seconds":1}`},
		"without NUL":                         {policy: orderedByKey, kwargs: `{"task":"call","key":"\u0000","seconds":1}`},
		"unknown field":                       {policy: orderedByKey, kwargs: `{"task":"call","key":"a","seconds":1,"queue":"work"}`},
	} {
		withBacklog(t, c.policy, 0, func(r *backlogRig) {
			if c.change == nil {
				r.start()
			} else {
				r.start(c.change)
			}
			_, err := r.ask(&task.Message{Name: job.TaskHold, Kwargs: []byte(c.kwargs)})
			if failure, _ := errors.AsType[*publisher.TaskError](err); failure == nil || failure.Kind != jobstore.KindInvalid || !strings.Contains(failure.Message, want) {
				t.Errorf("got %v, want a refusal with %q", err, want)
			}
			if n := r.rows("magne_hold"); n != 0 {
				t.Errorf("%s: got %d holds, want none", want, n)
			}
		})
	}
}

func TestALateOrRepeatedRequestDoesNotUndoALaterCall(t *testing.T) {
	withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
		r.start()
		wait(3 * time.Second)
		sent := time.Now()
		sentEarlier := func(p *broker.Publication) { p.Timestamp = sent }
		answered := holdRequest("a", time.Hour)
		answered.ID = "first"
		_, err := r.ask(answered)
		r.check(err)
		r.hold("a", 0)
		_, err = r.ask(answered, sentEarlier) // its timestamp does not show that it is late
		r.check(err)
		r.wantHeld()
		wait(3 * time.Second)
		r.hold("a", 0)
		r.hold("b", time.Hour)
		wait(time.Second)

		for _, late := range []*task.Message{answered, holdRequest("a", time.Hour), holdRequest("b", 0)} {
			_, _ = r.ask(late, sentEarlier)
			r.wantHeld("b")
		}
		_, err = r.ask(holdRequest("c", time.Hour), sentEarlier) // no later call has changed this key
		r.check(err)
		r.wantHeld("b", "c")
	})
}

func TestASenderWhoseClockIsWrongCanHoldAndRelease(t *testing.T) {
	for _, offset := range []time.Duration{-50 * time.Second, time.Hour} {
		withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
			r.start()
			for _, d := range []time.Duration{time.Hour, 0, time.Hour, time.Minute, 0} {
				if _, err := r.ask(holdRequest("a", d), func(p *broker.Publication) { p.Timestamp = time.Now().Add(offset) }); err != nil {
					t.Errorf("a hold for %v, with the clock off by %v: %v", d, offset, err)
				}
			}
			r.hold("a", time.Hour) // another sender's clock is right
			r.wantHeld("a")
		})
	}
}

func TestCallsThatHaveWaitedForAnInstanceApplyInTheOrderOfSending(t *testing.T) {
	withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
		r.start()
		sentAgo := func(d time.Duration) func(*broker.Publication) {
			return func(p *broker.Publication) { p.Timestamp = time.Now().Add(-d) }
		}
		_, err := r.ask(holdRequest("a", time.Hour), sentAgo(30*time.Second))
		r.check(err)
		_, err = r.ask(holdRequest("a", 0), sentAgo(10*time.Second))
		r.check(err)
		if _, err := r.ask(holdRequest("a", time.Hour), sentAgo(20*time.Second)); err == nil {
			t.Error("got no error for a hold that was sent before the release")
		}
		r.wantHeld()
	})
}

func TestKeyedJobsWaitUntilTheHoldsCanBeRead(t *testing.T) {
	withBacklog(t, orderedByKey, 0, func(r *backlogRig) {
		exec := func(text string) {
			_, err := r.db.ExecContext(r.t.Context(), text)
			r.check(err)
		}
		stop := r.start()
		r.hold("a", time.Hour)
		stop()
		exec("ALTER TABLE magne_hold RENAME COLUMN version TO other")
		r.put("a", 1, 3)
		r.put("b", 1, 3)
		r.start()
		r.runsAfter(10*time.Second, 0)
		if got, want := r.warning(warning.StoreUnavailable), "no job starts whose limit has a key"; !strings.Contains(got, want) {
			t.Errorf("got the warning %q, want %q", got, want)
		}
		exec("ALTER TABLE magne_hold RENAME COLUMN other TO version")
		r.runsAfter(5*time.Second, 3)
	})
}

func TestADeploymentThatDisablesAHoldIsLogged(t *testing.T) {
	for name, change := range map[string]func(*limitedAPI, *Options){
		"no records": func(_ *limitedAPI, o *Options) { withoutRecords(o) },
		"no per":     func(a *limitedAPI, o *Options) { a.policy.Per = ""; a.install(o) },
	} {
		t.Run(name, func(t *testing.T) {
			withLimitedAPI(t, orderedByKey, 0, func(a *limitedAPI) {
				stop := a.start(a.install)
				a.hold("a", time.Hour)
				stop()
				a.start(a.install, func(o *Options) { change(a, o) })
				wait(time.Minute)
				a.wantLogged("jobs start although their keys are held", 1)
				a.hold("a", 0)
				a.wantHeld()
			})
		})
	}
}
