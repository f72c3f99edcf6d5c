package actors

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// etaRig is a pool of a Celery application with one worker. Its task "busy" takes a second.
type etaRig struct {
	*rig
	mu    sync.Mutex
	began map[string][]time.Time // by job id
}

func startScheduling(t *testing.T, p Pool, change ...func(*Options)) *etaRig {
	r := &etaRig{began: map[string][]time.Time{}}
	note := func(_ context.Context, m *task.Message) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.began[m.ID] = append(r.began[m.ID], time.Now())
		return nil
	}
	p.Codec = codec.Celery{App: true}
	p.Mux = handlers(map[string]task.HandlerFunc{
		"note": note,
		"busy": func(context.Context, *task.Message) error { wait(time.Second); return nil },
		"slow": func(ctx context.Context, m *task.Message) error {
			defer wait(time.Minute)
			return note(ctx, m)
		},
		"signed": func(ctx context.Context, m *task.Message) error { // only the worker knows its due time
			if left := time.Until(time.Unix(m.Published.Headers["due"].(int64), 0)); left > 0 {
				return task.Retry(&process.TaskError{Kind: kindNotDue}, left)
			}
			return note(ctx, m)
		},
		"unreadable": func(context.Context, *task.Message) error {
			return task.Discard(&process.TaskError{Kind: "DecodeError"})
		},
	})
	r.rig = start(t, p, change...)
	return r
}

// send publishes a job that is due after delay, and returns its due time.
func (r *etaRig) send(name, id string, delay time.Duration) time.Time {
	due := time.Now().Add(delay)
	headers := map[string]any{"task": name, "id": id, "due": due.Unix()}
	if delay > 0 && name != "signed" {
		headers["eta"] = due.Format(time.RFC3339Nano)
	}
	r.broker.Put("work", broker.Publication{Properties: broker.Properties{Headers: headers}})
	return due
}

func (r *etaRig) backlog(seconds int) {
	for i := range seconds {
		r.send("busy", fmt.Sprint("busy", i), 0)
	}
}

// expectStart checks that a job has started once, at most a job's duration after it was due.
func (r *etaRig) expectStart(id string, due time.Time) {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := r.began[id]; len(got) != 1 || got[0].Before(due) || got[0].Sub(due) > time.Second {
		r.t.Errorf("%s started at %v, want once within a second after %v", id, got, due)
	}
}

func (r *etaRig) expectNothingInFlight() {
	r.t.Helper()
	synctest.Wait()
	if s := r.stats(); s.InFlight != 0 || r.broker.Unsettled() != 0 {
		r.t.Errorf("got %d jobs in flight and %d unsettled, want none", s.InFlight, r.broker.Unsettled())
	}
}

func TestAJobThatIsDueSoonPassesTheBacklog(t *testing.T) {
	for _, name := range []string{"note", "signed"} {
		synctest.Test(t, func(t *testing.T) {
			r := startScheduling(t, Pool{High: 1})
			due := r.send(name, "a", 5*time.Second)
			r.backlog(60)
			wait(61 * time.Second) // the scheduled job has not held up the others
			r.expectStart("a", due)
			if s := r.stats(); s.Acked != 61 || s.Retried != 0 {
				t.Errorf("got %d acks and %d retries, want 61 and 0", s.Acked, s.Retried)
			}
			r.expectNothingInFlight()
			r.expect(r.finish())
		})
	}
}

func TestALongDelayWaitsOnTheBrokerAndReturnsInTimeToPassTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startScheduling(t, Pool{High: 4})
		due := r.send("note", "a", time.Hour)
		wait(55 * time.Minute)
		r.expectNothingInFlight()
		r.backlog(200)
		wait(4 * time.Minute)
		r.backlog(200)
		wait(5 * time.Minute)
		r.expectStart("a", due)
		if s := r.stats(); s.Retried != 1 || s.Early != 0 {
			t.Errorf("got %d retries and %d early jobs, want 1 and 0", s.Retried, s.Early)
		}
		r.expect(r.finish())
	})
}

func TestScheduledJobsBeyondTheLimitWaitOnTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startScheduling(t, Pool{High: 64, Slots: 8})
		const n = maxETAJobs + 100
		for i := range n {
			r.send("note", fmt.Sprint(i), time.Minute)
		}
		wait(time.Second)
		if got := r.broker.Unsettled(); got != maxETAJobs || r.broker.Len("work") != 0 {
			t.Errorf("got %d jobs in memory and %d in the queue, want %d and 0", got, r.broker.Len("work"), maxETAJobs)
		}
		wait(time.Minute)
		if got := r.stats().Acked; got != n {
			t.Errorf("got %d finished jobs, want %d", got, n)
		}
		r.expectNothingInFlight()
		r.expect(r.finish())
	})
}

func TestLargeScheduledJobsWaitOnTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startScheduling(t, Pool{High: 4})
		body := make([]byte, 1<<20)
		for i := range 40 {
			headers := map[string]any{"task": "note", "id": fmt.Sprint(i), "eta": time.Now().Add(time.Minute).Format(time.RFC3339)}
			r.broker.Put("work", broker.Publication{Body: body, Properties: broker.Properties{Headers: headers}})
		}
		wait(time.Second)
		if got, want := r.broker.Unsettled(), maxETABytes/len(body); got != want {
			t.Errorf("got %d jobs in memory, want %d", got, want)
		}
		r.expect(r.finish())
	})
}

func TestAScheduledJobRunsOnceAfterAnInterruption(t *testing.T) {
	for name, interrupt := range map[string]func(r *etaRig){
		"lost connection": func(r *etaRig) { r.broker.CutSessions() },
		"duplicate":       func(r *etaRig) { r.send("note", "a", time.Minute) },
		"pause": func(r *etaRig) {
			r.expect(r.system.Pause(r.t.Context(), "work"))
			synctest.Wait()
			if got := r.broker.Len("work"); got != 1 {
				r.t.Errorf("got %d jobs in the queue of the paused pool, want 1", got)
			}
			r.expect(r.system.Resume(r.t.Context(), "work"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startScheduling(t, Pool{High: 1})
				due := r.send("note", "a", time.Minute)
				synctest.Wait()
				interrupt(r)
				wait(30 * time.Second)
				other := r.send("note", "other", 0)
				wait(time.Minute)
				r.expectStart("a", due)
				r.expectStart("other", other)
				r.expectNothingInFlight()
				r.expect(r.finish())
			})
		})
	}
}

func TestAShutdownReturnsScheduledJobsToTheirQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startScheduling(t, Pool{High: 1})
		due := r.send("note", "a", time.Minute)
		synctest.Wait()
		r.expect(r.finish())
		if got := r.broker.Len("work"); got != 1 || !time.Now().Before(due) {
			t.Errorf("got %d jobs in the queue at %v, want 1 before %v", got, time.Now(), due)
		}
	})
}

func TestAScheduledJobDoesNotRaiseAConfiguredPrefetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startScheduling(t, Pool{High: 4, Low: 3, Slots: 4})
		r.backlog(3)
		r.send("note", "a", time.Minute)
		for i := range 40 {
			r.send("busy", fmt.Sprint(i), 0)
		}
		wait(time.Second / 2)
		if got := r.broker.Unsettled(); got != 5 {
			t.Errorf("got %d unsettled jobs, want 4 that run and 1 that is scheduled", got)
		}
		wait(11 * time.Second)
		if got := r.stats().Acked; got != 43 {
			t.Errorf("got %d finished jobs, want 43, because no slot was idle", got)
		}
		r.expect(r.finish())
	})
}

func TestWithDurableDelaysNoJobWaitsInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startScheduling(t, Pool{High: 4, Retry: Retry{Delay: DelayDurable}})
		due := r.send("note", "a", time.Minute)
		r.expectNothingInFlight()
		wait(2 * time.Minute)
		r.expectStart("a", due)
		r.expect(r.finish())
	})
}

func TestAnUnreadableMessageDoesNotUseUpARateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := &RateLimits{Name: func(*broker.Delivery) string { return "all" }}
		limits.Set("all", 1.0/3600)
		r := startScheduling(t, Pool{High: 4, RateLimits: limits})
		r.send("unreadable", "forged", 0)
		due := r.send("note", "a", 0)
		wait(time.Minute)
		r.expectStart("a", due)
		r.expect(r.finish())
	})
}

func TestAnUrgentMessageIsForwardedDirectlyAfterALongDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Codec: codec.Dramatiq{App: true}, High: 100, Forward: "ready"})
		body := fmt.Appendf(nil, `{"actor_name":"x","options":{"eta":%d}}`, time.Now().Add(time.Hour).UnixMilli())
		r.broker.Put("work", broker.Publication{Body: body, Properties: broker.Properties{Priority: 9}})
		wait(time.Hour - time.Second)
		if n := r.broker.Len("ready") + r.broker.Unsettled(); n != 0 {
			t.Errorf("got %d messages outside the delay queues before the due time, want none", n)
		}
		wait(2 * time.Second)
		if got := r.broker.Ready("ready"); len(got) != 1 || got[0].Exchange != "" || got[0].Priority != 9 {
			t.Errorf("got %+v, want one message with the priority 9 from the default exchange", got)
		}
		r.expect(r.finish())
	})
}

func TestScheduledJobsAreCountedListedAndDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs = jobrecord.BacklogBatch + 2
		r := startScheduling(t, Pool{})
		for i := range jobs {
			r.send("note", fmt.Sprint(i), time.Minute)
		}
		wait(10 * time.Second)
		if got := r.stats().Scheduled; got != jobs {
			t.Errorf("got %d scheduled jobs, want %d", got, jobs)
		}
		var keys []string
		for next := new(jobrecord.BacklogCursor); next != nil; {
			page, err := r.system.listETAJobs(t.Context(), &jobrecord.BacklogQuery{After: *next})
			if err != nil {
				t.Fatal(err)
			}
			for _, j := range page.Jobs {
				keys = append(keys, j.Key)
			}
			next = page.Next
		}
		if deleted, err := r.system.deleteETAJobs(t.Context(), keys[1:]); len(keys) != jobs || len(deleted) != jobs-1 {
			t.Errorf("got %d listed and %d deleted jobs, %v, want %d and one fewer", len(keys), len(deleted), err, jobs)
		}
		wait(time.Minute)
		if s := r.stats(); s.Scheduled != 0 || s.Acked != 1 {
			t.Errorf("got %d scheduled jobs and %d that have run, want 0 and 1", s.Scheduled, s.Acked)
		}
		r.expectNothingInFlight()
	})
}

func TestCommandsReachScheduledJobsOutsideTheFleet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := embedded.Open(embedded.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		r := startScheduling(t, Pool{Queue: amqp.QuorumQueue("work")}, func(o *Options) { o.Dialer = amqp.Local(b.Dial) })
		defer func() { r.stop(); <-r.result }()
		<-r.system.Ready()
		due := time.Now().Add(time.Minute)
		p := &broker.Publication{RoutingKey: "work"}
		p.Headers = map[string]any{"task": "note", "id": "a", "eta": due.Format(time.RFC3339Nano)}
		if err := broker.PublishAndWait(t.Context(), *r.system.status.session.Load(), p); err != nil {
			t.Fatal(err)
		}
		for _, when := range []string{"at first", "after a reconnect"} {
			wait(10 * time.Second)
			c, err := fleet.Dial(t.Context(), r.system.opts.Dialer)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := c.Listeners(t.Context()); len(got) != 1 || !strings.Contains(string(got[0].Result), `"work":1`) {
				t.Errorf("%s: got %+v, %v, want one instance with one job", when, got, err)
			}
			c.Close(t.Context())
			_ = (*r.system.status.session.Load()).Close(t.Context())
		}
		if s := r.system.Fleet().Status(); s != nil {
			t.Errorf("got the fleet %+v, want an instance that has not joined", s)
		}
		wait(time.Minute)
		r.expectStart("a", due)
	})
}
