package actors

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// call puts a message into the queue that wants an answer in "replies".
func (r *rig) call(id, body string) {
	p := broker.Publication{Body: []byte(body)}
	p.MessageID, p.ReplyTo, p.CorrelationID = id, "replies", "c-"+id
	r.broker.Put("work", p)
}

// answers are those in "replies", by their correlation ids.
func (r *rig) answers() map[string]string {
	all := map[string]string{}
	for _, p := range r.broker.Ready("replies") {
		if _, twice := all[p.CorrelationID]; twice || p.Persistent {
			r.t.Errorf("%s is answered twice, or durably", p.CorrelationID)
		}
		all[p.CorrelationID] = string(p.Body)
	}
	return all
}

// TestAnswers: the caller of a task gets its result when it has ended for good.
func TestAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries, waits := 0, make(chan struct{})
		mux := handlers(map[string]task.HandlerFunc{
			"nothing": func(context.Context, *task.Message) error { return nil },
			"text": func(ctx context.Context, _ *task.Message) error {
				task.Return(ctx, "no")
				task.Return(ctx, "<yes>")
				return nil
			},
			"large": func(ctx context.Context, _ *task.Message) error {
				task.Return(ctx, strings.Repeat("x", 99))
				return nil
			},
			"third": func(ctx context.Context, _ *task.Message) error {
				tries++
				if tries < 3 {
					return errors.New("not yet")
				}
				task.Return(ctx, tries)
				return nil
			},
			"fails": func(ctx context.Context, _ *task.Message) error {
				task.Return(ctx, 1)
				return task.WithKind(errors.New("no good"), "bad")
			},
			"useless": func(context.Context, *task.Message) error { return task.Discard(errors.New("no use")) },
			"waits": func(ctx context.Context, _ *task.Message) error {
				close(waits)
				<-ctx.Done()
				return context.Cause(ctx)
			},
		})
		r := start(t, Pool{Mux: mux, MaxBody: 100, Slots: 10, Retry: Retry{MaxAttempts: 3, Backoff: supervisor.Backoff{Initial: time.Second}}})
		for _, name := range []string{"nothing", "text", "large", "third", "fails", "useless", "nobody", "waits"} {
			r.call(name, `{"task":"`+name+`"}`)
		}
		r.call("body", `{"task"`)
		late := broker.Publication{Body: []byte(`{"task":"nothing"}`)}
		late.MessageID, late.ReplyTo, late.Headers = "late", "replies", map[string]any{job.HeaderExpires: "1999-01-01T00:00:00Z"}
		r.broker.Put("work", late)
		<-waits
		r.until("all but one are answered", func() bool { return r.stats().Answered == 9 })
		if n, err := r.system.Cancel(t.Context(), "waits"); n != 1 || err != nil {
			t.Error(n, err)
		}
		r.until("all are answered", func() bool { return r.stats().Answered == 10 })
		if diff := cmp.Diff(map[string]string{
			"c-nothing": `{"id":"nothing","state":"done"}`,
			"c-text":    `{"id":"text","state":"done","result":"\u003cyes\u003e"}`,
			"c-large":   `{"id":"large","state":"done","error":{"kind":"result","message":"the result has 101 bytes, the pool's max_body is 100: raise that limit, or save the data elsewhere and return a reference"}}`,
			"c-third":   `{"id":"third","state":"done","result":3}`,
			"c-fails":   `{"id":"fails","state":"failed","error":{"kind":"bad","message":"no good","reason":"max_attempts"}}`,
			"c-useless": `{"id":"useless","state":"failed","error":{"kind":"error","message":"no use","reason":"discarded"}}`,
			"c-nobody":  `{"id":"nobody","state":"failed","error":{"kind":"error","message":"unknown task \"nobody\"","reason":"unknown_task"}}`,
			"c-body":    `{"id":"body","state":"failed","error":{"kind":"decode","message":"json: body: not JSON: unexpected end of JSON input at byte 7","reason":"decode"}}`,
			"c-waits":   `{"id":"waits","state":"cancelled","error":{"kind":"error","message":"the job was cancelled","reason":"cancelled"}}`,
			"late":      `{"id":"late","state":"expired","error":{"kind":"expired","message":"it was to begin before 1999-01-01T00:00:00Z (x-magne-expires)","reason":"expired"}}`,
		}, r.answers()); diff != "" {
			t.Error(diff)
		}
		r.expect(r.finish())
	})
}

// A reply waits for the next session, and a redelivered message gets no second reply.
func TestRepliesAreSentOnceAfterAReconnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ends := make(chan struct{})
		r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"late": func(ctx context.Context, _ *task.Message) error {
			<-ends
			task.Return(ctx, "there")
			return nil
		}})})
		r.call("1", `{"task":"late"}`)
		synctest.Wait()
		r.broker.Deny(errors.New("down"))
		r.broker.CutSessions()
		close(ends)
		wait(10 * time.Second)
		if got := r.answers(); len(got) > 0 {
			t.Errorf("without a connection: %v", got)
		}
		r.broker.Deny(nil)
		r.until("the message is acked", func() bool { return r.broker.Acked() == 1 })
		wait(time.Minute)
		if diff := cmp.Diff(map[string]string{"c-1": `{"id":"1","state":"done","result":"there"}`}, r.answers()); diff != "" {
			t.Error(diff)
		}
		r.expect(r.finish())
	})
}

func fineTasks() *task.Mux {
	return handlers(map[string]task.HandlerFunc{"fine": func(context.Context, *task.Message) error { return nil }})
}

// A pool that finishes calls faster than the broker takes the replies slows down.
func TestRepliesGetBackpressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls, high = 5000, 100
		r := start(t, Pool{High: high, Mux: fineTasks()})
		r.broker.Refuse(broker.ErrRefused)
		for i := range calls {
			r.call(fmt.Sprint(i), `{"task":"fine"}`)
		}
		wait(replyPatience / 2)
		if s := r.stats(); s.Delivered > high || s.Acked != 0 || s.Unanswered != 0 {
			t.Errorf("while the broker takes no replies: got %d delivered, %d acked, %d dropped, want at most %d, 0, 0", s.Delivered, s.Acked, s.Unanswered, high)
		}
		r.broker.Refuse(nil)
		r.until("all are acked", func() bool { return r.broker.Acked() == calls })
		if s := r.stats(); len(r.answers()) != calls || s.Answered != calls || s.Unanswered != 0 {
			t.Errorf("got %d replies, %d counted, %d dropped, want %d and none dropped", len(r.answers()), s.Answered, s.Unanswered, calls)
		}
		r.expect(r.finish())
	})
}

// A caller that has gone, or has stopped reading its queue, does not stop the pool or its shutdown.
func TestRepliesThatReachNobody(t *testing.T) {
	for err, within := range map[error]time.Duration{
		broker.ErrUnroutable: time.Second, broker.ErrForbidden: time.Second, broker.ErrTooLarge: time.Second, broker.ErrRefused: replyPatience + 5*time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			const calls = 50
			r := start(t, Pool{High: 5, Mux: fineTasks()})
			r.broker.Refuse(err)
			for i := range calls {
				r.call(fmt.Sprint(i), `{"task":"fine"}`)
			}
			wait(within)
			if s := r.stats(); s.Unanswered != calls || s.Answered != 0 || s.Acked != calls {
				t.Errorf("%v: got %d dropped, %d answered, %d acked, want %d, 0, %d", err, s.Unanswered, s.Answered, s.Acked, calls, calls)
			}
			wait(time.Hour)
			r.call("last", `{"task":"fine"}`)
			synctest.Wait()
			begin := time.Now()
			r.expect(r.finish())
			if took, s := time.Since(begin), r.stats(); took > 3*time.Second || s.Unanswered != calls+1 || s.Acked != calls+1 {
				t.Errorf("%v: the shutdown took %v; %d dropped, %d acked", err, took, s.Unanswered, s.Acked)
			}
		})
	}
}

// A connection that is lost between the dead letter and the reply repeats neither the task nor
// the dead letter, and the caller still gets its reply.
func TestReplyAfterDeadLetterSurvivesALostConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b choosy
		b.errs.Store("replies", broker.ErrRefused)
		r := start(t, Pool{Mux: fineTasks()}, b.install)
		r.call("1", `{"task":"unknown"}`)
		wait(time.Second)
		r.broker.CutSessions()
		b.errs.Clear()
		r.until("the call is acked", func() bool { return r.broker.Acked() == 1 })
		r.holds("dead", "1")
		if got := r.answers()["c-1"]; !strings.Contains(got, `"state":"failed"`) {
			t.Errorf("got the reply %q, want one that says failed", got)
		}
		r.expect(r.finish())
	})
}

func TestRepliesAreSentDuringAGracefulShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Slots: 100, Mux: naps(time.Second)})
		for i := range 100 {
			r.call(fmt.Sprint(i), `{"task":"nap"}`)
		}
		synctest.Wait()
		r.expect(r.finish())
		if n := len(r.answers()); n != 100 {
			t.Errorf("%d of 100 are answered", n)
		}
	})
}

// Celery's clients expect the reply of a Celery worker.
func TestTheRuntimeDoesNotReplyToCeleryMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Codec: codec.Celery{}, Mux: naps(0)})
		r.broker.Put("work", broker.Publication{
			Properties: broker.Properties{ReplyTo: "replies", CorrelationID: "1", ContentType: "application/json", Headers: map[string]any{"task": "nap", "id": "1"}},
			Body:       []byte(`[[],{},{}]`),
		})
		r.until("it is done", func() bool { return r.stats().Acked == 1 })
		r.expect(r.finish())
		if s := r.stats(); len(r.answers()) > 0 || s.Unanswered > 0 {
			t.Errorf("%v; %+v", r.answers(), s)
		}
	})
}

// Calls do not stop a pool during an alarm, and their replies are sent after it.
func TestCallsDuringAnAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = maxLateReplies + 50
		r := start(t, Pool{High: 2, Mux: fineTasks()}, func(o *Options) { o.Dialer = gate{o.Dialer} })
		r.broker.Block("memory alarm")
		for i := range calls {
			r.call(fmt.Sprint(i), `{"task":"fine"}`)
		}
		wait(2 * spoolAfter)
		if r.broker.Acked() != calls {
			t.Errorf("got %d calls acked during the alarm, want %d", r.broker.Acked(), calls)
		}
		r.broker.Block("")
		wait(time.Second)
		if s := r.stats(); len(r.answers()) != maxLateReplies || s.Answered != maxLateReplies || s.Unanswered != 50 {
			t.Errorf("got %d replies, %d counted, %d dropped, want %d and 50 dropped", len(r.answers()), s.Answered, s.Unanswered, maxLateReplies)
		}
		r.expect(r.finish())
	})
}
