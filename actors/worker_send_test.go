package actors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/task"
)

// choosy is a broker that answers publications to some queues with an error.
type choosy struct {
	broker.Dialer
	errs sync.Map // by routing key
}

type choosySession struct {
	broker.Session
	*choosy
}

func (p *choosy) install(o *Options) { p.Dialer, o.Dialer = o.Dialer, p }

func (p *choosy) Dial(ctx context.Context) (broker.Session, error) {
	s, err := p.Dialer.Dial(ctx)
	return choosySession{s, p}, err
}

func (s choosySession) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	if err, ok := s.errs.Load(p.RoutingKey); ok {
		done(err.(error))
		return nil
	}
	return s.Session.Publish(ctx, p, done)
}

// fanning is a pool whose task "fan" sends a job to each queue among its arguments, and ends as then says.
func fanning(then func(context.Context) error) Pool {
	mux := task.NewMux()
	mux.Handle("fan", task.FuncResult(func(ctx context.Context, queues []string) (ids []string, _ error) {
		for _, q := range queues {
			id, err := task.Send(ctx, task.Job{Queue: q, Name: "leaf"})
			if err != nil {
				return nil, task.Discard(err)
			}
			ids = append(ids, id)
		}
		return ids, then(ctx)
	}))
	return Pool{Mux: mux, SendTo: []string{"to.*"}}
}

func succeed(context.Context) error { return nil }

// holds compares the ids of what waits in a queue.
func (r *rig) holds(queue string, want ...string) {
	r.t.Helper()
	var got []string
	for _, p := range r.broker.Ready(queue) {
		got = append(got, p.MessageID)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Fatalf("in %s (-want +got):\n%s", queue, diff)
	}
}

func TestChildJobsArePublishedOnlyAfterSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan context.Context, 2)
		r := start(t, fanning(func(ctx context.Context) error {
			ended <- ctx
			if task.Current(ctx).Attempt == 1 {
				return errors.New("not yet")
			}
			return nil
		}))
		r.call("p", `{"task":"fan","args":["to.a","to.a"],"headers":{"traceparent":"00-1","own":"x"}}`)
		synctest.Wait()
		r.holds("to.a")
		r.until("it is answered", func() bool { return r.broker.Len("replies") == 1 })
		r.holds("to.a", "p/1", "p/2")
		if diff := cmp.Diff(map[string]any{job.HeaderParent: "p", job.HeaderDepth: int64(1), "traceparent": "00-1"}, r.broker.Ready("to.a")[0].Headers); diff != "" {
			t.Error(diff)
		}
		for range 2 {
			if _, err := task.Send(<-ended, task.Job{Name: "late"}); !errors.Is(err, task.ErrNotRunning) {
				t.Errorf("after the end of the task: got %v, want ErrNotRunning", err)
			}
		}
		r.expect(r.finish())
	})
}

// Neither the task nor the jobs that have arrived are repeated, whatever happens meanwhile.
func TestChildJobsArePublishedBeforeTheReplyAndTheAck(t *testing.T) {
	for _, what := range []string{"refused", "cut", "acked early"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var runs atomic.Int32
				var b choosy
				b.errs.Store("to.full", broker.ErrRefused)
				r := start(t, fanning(func(ctx context.Context) error {
					runs.Add(1)
					if what == "acked early" {
						task.Settle(ctx)
					}
					return nil
				}), b.install)
				r.call("p", `{"task":"fan","args":["to.a","to.full","to.a"]}`)
				wait(time.Minute)
				if what != "refused" {
					r.broker.CutSessions()
				}
				wait(time.Minute)
				r.holds("replies")
				if r.broker.Acked() > 0 && what != "acked early" {
					t.Error("acked before its jobs have left")
				}
				b.errs.Clear()
				wait(time.Minute)
				r.holds("to.a", "p/1", "p/3")
				r.holds("to.full", "p/2")
				got := fmt.Sprint(runs.Load(), r.broker.Acked(), r.system.Stats()[0].Sent, " ", r.answers()["c-p"])
				if want := `1 1 3 {"id":"p","state":"done","result":["p/1","p/2","p/3"]}`; got != want {
					t.Errorf("runs, acks, jobs and answer: got %s, want %s", got, want)
				}
				r.expect(r.finish())
			})
		})
	}
}

// The spool takes one job, while another one of the same task has to wait for the broker.
func TestSentJobsInTheSpoolArriveOnce(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s, err := spool.Open(spool.Options{Dir: dir, MaxBytes: 64 << 10})
		if err != nil {
			t.Fatal(err)
		}
		r := start(t, fanning(func(ctx context.Context) error {
			_, err := task.Send(ctx, task.Job{Queue: "to.b", Name: "leaf", Delay: time.Minute})
			return err
		}), func(o *Options) { o.Spool = s })
		r.broker.Refuse(broker.ErrRefused)
		r.call("p", `{"task":"fan","args":["to.a"]}`)
		wait(20 * time.Second)
		if s.Stats().Accepted != 1 || r.broker.Acked() != 0 {
			t.Errorf("got %d jobs in the spool and %d acks, want 1 and 0", s.Stats().Accepted, r.broker.Acked())
		}
		r.broker.Refuse(nil)
		wait(5 * time.Minute)
		r.holds("to.a", "p/1")
		r.holds("to.b", "p/2")
		r.expect(errors.Join(r.finish(), s.Close()))
	})
}

func TestParentIsRequeuedIfItsChildJobsAreUnpublishedAtShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, fanning(succeed))
		r.broker.Refuse(broker.ErrRefused)
		r.call("p", `{"task":"fan","args":["to.a"]}`)
		synctest.Wait()
		_ = r.finish() // it may tell that the time was over
		r.holds("work", "p")
	})
}

func TestUndeliverableChildJobsBecomeDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b choosy
		b.errs.Store("to.gone", broker.ErrUnroutable)
		b.errs.Store("to.small", broker.ErrTooLarge)
		r := start(t, fanning(succeed), b.install)
		r.call("p", `{"task":"fan","args":["foreign","to.gone","to.a"]}`)
		r.call("large", `{"task":"fan","args":["to.small"]}`)
		r.call("many", `{"task":"fan","args":[`+strings.Repeat(`"to.a",`, maxSent)+`"to.a"]}`)
		r.until("all are acked", func() bool { return r.broker.Acked() == 3 })
		r.holds("to.a", "p/3")
		got := map[string]string{}
		for _, p := range r.broker.Ready("dead") {
			l := dlq.Read(&broker.Delivery{Properties: p.Properties, Body: p.Body})
			got[l.ID] += l.Reason + " " + dlq.Destination(&l, "work")
		}
		want := map[string]string{"p/1": "undelivered foreign", "p/2": "undelivered to.gone", "large": "discarded work", "many": "discarded work"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("reasons, and where a replay goes (-want +got):\n%s", diff)
		}
		r.expect(r.finish())
	})
}

func TestUndeliveredChildJobsRaiseAWarningThatEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b choosy
		b.errs.Store("to.gone", broker.ErrUnroutable)
		r := start(t, fanning(succeed), b.install)
		check := func(step, queues string, want ...string) {
			t.Helper()
			r.call(step, `{"task":"fan","args":[`+queues+`]}`)
			wait(time.Minute)
			text := fmt.Sprint(find(r.system.Tree(), "router:work").Warnings)
			lacksOne := slices.ContainsFunc(want, func(queue string) bool { return !strings.Contains(text, `to the queue "`+queue) })
			if lacksOne || strings.Count(text, "have become dead letters") != len(want) {
				t.Errorf("%s: got %s, want warnings about %q", step, text, want)
			}
		}
		check("healthy", `"to.a"`)
		check("two queues", `"foreign","to.gone","foreign"`, "foreign", "to.gone")
		check("another queue is reached", `"to.a"`, "foreign", "to.gone")
		if diff := cmp.Diff(new(int64(3)), find(r.system.Tree(), "router:work").Dead); diff != "" {
			t.Errorf("dead letters (-want +got):\n%s", diff)
		}
		b.errs.Delete("to.gone")
		check("the queue is created", `"to.gone"`, "foreign")
		wait(unreachedLasts)
		check("later", `"to.a"`)
		check("many queues", `"1","2","3","4","5","6"`, "2", "3", "4", "5", "6")
		dead := r.system.Stats()[0].DeadQueue
		r.system.NoteEmptyQueue(dead, time.Now().Add(-time.Hour))
		r.system.NoteEmptyQueue("another", time.Now())
		check("the dead letters remain", `"to.a"`, "2", "3", "4", "5", "6")
		r.system.NoteEmptyQueue(dead, time.Now())
		check("the dead letters are dropped", `"to.a"`)
		check("a new dead letter", `"7"`, "7")
		r.expect(r.finish())
	})
}

func TestSentJobsOfManyGoroutinesHaveAnIDEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, fanning(func(ctx context.Context) error {
			var all sync.WaitGroup
			for range 50 {
				all.Go(func() { _, _ = task.Send(ctx, task.Job{Queue: "to.a", Name: "leaf"}) })
			}
			all.Wait()
			return nil
		}))
		r.call("p", `{"task":"fan"}`)
		synctest.Wait()
		var want []string
		for i := range 50 {
			want = append(want, fmt.Sprint("p/", i+1))
		}
		r.holds("to.a", want...)
		r.expect(r.finish())
	})
}

func TestChains(t *testing.T) {
	mux := handlers(map[string]task.HandlerFunc{
		"echo": func(ctx context.Context, m *task.Message) error {
			task.Return(ctx, []any{m.Args, m.Kwargs})
			return nil
		},
		"odd":   func(ctx context.Context, _ *task.Message) error { task.Return(ctx, func() {}); return nil },
		"fails": func(context.Context, *task.Message) error { return errors.New("no") },
	})
	for _, tt := range []struct{ name, needs, then, answer, dead string }{
		{"by position", "then", `{"task":"echo","args":[0,null],"into":"1"}`, `"id":"p.2","state":"done","result":[[0,[[1],null]],null]`, ""},
		{"by name", "then", `{"task":"echo","kwargs":null,"into":"x"}`, `"result":[null,{"x":[[1],null]}]`, ""},
		{"spread", "then", `{"task":"echo","into":"*","delay":600}`, `"result":[[[1],null],null]`, ""},
		{"nowhere", "then", `{"task":"odd"},{"task":"echo"}`, `"id":"p.3","state":"done","result":[null,null]`, ""},
		{"a key of the publisher", "", `7`, `"id":"p","state":"done"`, ""},
		{"late", "then", `{"task":"echo","expires":"1999-01-01T00:00:00Z"},{"task":"echo"}`, `"id":"p.2","state":"expired"`, ""},
		{"fails", "then", `{"task":"fails"},{"task":"echo"}`, `"id":"p.2","state":"failed"`, `"then":[{"queue":"work","task":"echo","id":"p.3"}]`},
		{"no result", "then", `{"task":"odd"},{"task":"echo","into":"x"}`, "it takes the result, and there is none", `"task":"odd"`},
		{"no object", "then", `{"task":"echo","into":"**"}`, "not an object", `"args":[1]`},
		{"no way", "then", `{"task":"echo","queue":"foreign","into":"x"}`, "send_to", `"kwargs":{"x":[[1],null]}`},
		{"no such position", "then", `{"task":"echo"},{"task":"echo","into":"0"}`, "step 3: the result should replace", `"args":[1]`},
		{"no such priority", "then", `{"task":"echo","priority":3}`, "priority 3: the queue", `"args":[1]`},
		{"no name", "then", `{"task":"a b"}`, "step 2: want a task name", `"args":[1]`},
		{"in the past", "then", `{"task":"echo","delay":-1}`, "step 2: a delay of -1s", `"args":[1]`},
		{"too long", "then", strings.Repeat(`{"task":"echo"},`, 63) + `{"task":"echo"}`, "a chain of 65 steps", `"args":[1]`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := start(t, Pool{Mux: mux})
				p := broker.Publication{Body: []byte(`{"task":"echo","args":[1],"then":[` + tt.then + `]}`)}
				p.MessageID, p.ReplyTo, p.ContentType, p.Headers = "p", "replies", job.ContentType, map[string]any{job.HeaderNeeds: tt.needs}
				r.broker.Put("work", p)
				wait(20 * time.Minute)
				if got := r.answers(); len(got) != 1 || !strings.Contains(got["p"], tt.answer) {
					t.Errorf("got the answers %s, want one with %s", got, tt.answer)
				}
				var dead []byte
				for _, p := range r.broker.Ready("dead") {
					dead = append(dead, p.Body...)
				}
				if !strings.Contains(string(dead), tt.dead) || tt.dead == "" && dead != nil {
					t.Errorf("got the dead letters %s, want %q", dead, tt.dead)
				}
				r.expect(r.finish())
			})
		})
	}
}

// A task that works in rounds sends itself again under the same id, with a child job in each round.
func TestAJobSentUnderTheIDOfItsParentRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds = 50
		var ran, children atomic.Int32
		var b choosy
		b.errs.Store("to.full", broker.ErrRefused) // keeps each round unacked while the next one arrives
		r := start(t, Pool{Slots: 200, SendTo: []string{"to.*"}, Mux: handlers(map[string]task.HandlerFunc{
			"child": func(ctx context.Context, m *task.Message) error {
				children.Add(1)
				return sleeper(time.Minute)(ctx, m)
			},
			"drain": func(ctx context.Context, _ *task.Message) error {
				if ran.Add(1) == rounds {
					return nil
				}
				_, child := task.Send(ctx, task.Job{Name: "child"})
				_, full := task.Send(ctx, task.Job{Name: "other", Queue: "to.full"})
				_, next := task.Send(ctx, task.Job{Name: "drain", ID: "drain-acme"})
				return errors.Join(child, full, next)
			},
		})}, b.install)
		r.broker.Put("work", broker.Publication{Properties: broker.Properties{MessageID: "drain-acme"}, Body: []byte(`{"task":"drain"}`)})
		wait(time.Second)
		b.errs.Clear()
		wait(time.Hour)
		if ran.Load() != rounds || children.Load() != rounds-1 {
			t.Errorf("got %d rounds and %d child jobs, want %d and %d", ran.Load(), children.Load(), rounds, rounds-1)
		}
		r.expect(r.finish())
	})
}

func TestATaskSendsAtMost16MiB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		args := []byte(`["` + strings.Repeat("x", 1<<19) + `"]`)
		var sent int
		var err error
		r := start(t, Pool{SendTo: []string{"to.*"}, Mux: handlers(map[string]task.HandlerFunc{"t": func(ctx context.Context, _ *task.Message) error {
			for ; sent < 40; sent++ {
				if _, err = task.Send(ctx, task.Job{Queue: "to.a", Name: "leaf", Args: args}); err != nil {
					break
				}
			}
			return task.Discard(err)
		}})})
		r.put(1, "t")
		r.until("it has ended", func() bool { s := r.stats(); return s.DeadLettered+s.Acked > 0 })
		if sent != 31 || err == nil || !strings.Contains(err.Error(), "16 MiB") {
			t.Errorf("got %d jobs of just over 512 KiB and then %v, want 31 and the limit", sent, err)
		}
		r.expect(r.finish())
	})
}
