package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

// register notes the ids of tasks as they begin; each takes a second.
type register struct {
	mu  sync.Mutex
	ids []string
}

func (g *register) mux() *task.Mux {
	return handlers(map[string]task.HandlerFunc{"nap": func(ctx context.Context, m *task.Message) error {
		g.mu.Lock()
		g.ids = append(g.ids, strings.Repeat(m.ID, m.Attempt))
		g.mu.Unlock()
		return sleeper(time.Second)(ctx, m)
	}})
}

func (g *register) String() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return strings.Join(g.ids, "")
}

// putFor puts a task for each letter, which is its id and its tenant.
func (r *rig) putFor(tenants string, priority uint8) {
	for _, c := range tenants {
		r.broker.Put("work", broker.Publication{
			Body:       fmt.Appendf(nil, `{"task":"nap","id":"%c","kwargs":{"tenant":"%c"}}`, c, c),
			Properties: broker.Properties{Priority: priority},
		})
	}
	synctest.Wait()
}

func TestOrderOfTurns(t *testing.T) {
	for name, c := range map[string]struct {
		queue broker.Queue
		fair  Key
		want  string
	}{
		"as they come":  {want: "-aabcddef"},
		"priorities":    {queue: broker.Queue{Priorities: 5}, want: "-ddefcaab"},
		"by argument":   {queue: broker.Queue{Args: map[string]any{"x-max-priority": int64(9)}}, want: "-fddecaab"},
		"keys":          {fair: "kwarg:tenant", want: "-abcdefad"},
		"keys in each":  {queue: broker.Queue{Priorities: 5}, fair: "kwarg:tenant", want: "-defdcaba"},
		"a missing key": {fair: "header:other", want: "-aabcddef"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var begun register
				c.queue.Name, c.queue.Dead = "work", &broker.Queue{Name: "dead"}
				r := start(t, Pool{Queue: c.queue, Fair: c.fair, High: 20, Mux: begun.mux()})
				r.putFor("-", 0)
				r.putFor("aab", 0)
				r.putFor("c", 2)
				r.putFor("dde", 5)
				r.putFor("f", 200)
				wait(10 * time.Second)
				if got := begun.String(); got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
				r.expect(r.finish())
			})
		})
	}
}

func TestABacklogHoldsUpNoOtherKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun register
		r := start(t, Pool{Fair: "kwarg:tenant", Slots: 10, Mux: begun.mux()})
		begin := time.Now()
		r.putFor(strings.Repeat("A", 1000)+strings.Repeat("bcdefghijk", 3), 0)
		r.until("the small ones have begun", func() bool { return len(strings.ReplaceAll(begun.String(), "A", "")) == 30 })
		small := time.Since(begin)
		r.until("all are done", func() bool { return r.system.Stats()[0].Acked == 1030 })
		all, s := time.Since(begin), r.system.Stats()[0]
		t.Logf("the small ones have begun after %v, all are done after %v, %d were put off", small, all, s.PutOff)
		if small > 6*time.Second || all > 106*time.Second {
			t.Errorf("got %v and %v, want at most 6 s and, with no worker idle, 106 s", small, all)
		}
		if n := len(begun.String()); n != 1030 || s.Retried != 0 || s.PutOff > 8000 {
			t.Errorf("got %d attempts, %d retries, %d put off, want 1030, none, and a few for each", n, s.Retried, s.PutOff)
		}
		r.expect(r.finish())
	})
}

func TestKeyOfAMessage(t *testing.T) {
	p := newPool(withQueue(Pool{}).withDefaults(), slog.Default())
	d := &broker.Delivery{Body: []byte(`{"task":"t","args":[17,"\u00e4"],"kwargs":{"a":"17","b":null}}`)}
	d.Headers = map[string]any{"text": "x", "bytes": []byte("x"), "number": int32(17)}
	for key, want := range map[Key]string{
		"task": "t", "arg:0": "17", "arg:1": "ä", "arg:2": "", "kwarg:a": "17", "kwarg:b": "", "kwarg:text": "",
		"header:text": "x", "header:bytes": "x", "header:number": "17", "header:a": "",
	} {
		if got := key.of(p, d); got != hashKey(want) || !key.valid() {
			t.Errorf("%s: got %q, valid %v, want the hash of %q", key, got, key.valid(), want)
		}
		if got := key.of(p, &broker.Delivery{Body: []byte("{")}); got != noKey {
			t.Errorf("%s of a broken message: got %q, want none", key, got)
		}
	}
	for arguments, want := range map[string]string{
		`"args":[{"a":17}],"kwargs":{}`: "17", `"args":[17]`: "", `"args":[{"a":17},1]`: "", `"args":[{"a":17}],"kwargs":{"b":1}`: "",
		`"kwargs":{"a":1,"\u0061":2}`: "2", `"kwargs": { "b" : {"a":1} , "a" : [1, 2] }`: "[1, 2]", `"kwargs":{"a":true}`: "true",
	} {
		if got := Key("kwarg:a").of(p, &broker.Delivery{Body: []byte(`{"task":"t",` + arguments + `}`)}); got != hashKey(want) {
			t.Errorf("kwarg:a of %s: got %q, want the hash of %q", arguments, got, want)
		}
	}
	for _, broken := range []string{``, `[`, `[1`, `["`, `{"a":"`, `{"a":1`, `null`} { // from an application's own codec
		m := &task.Message{Args: []byte(broken), Kwargs: []byte(broken)}
		if got := Key("arg:0").valueIn(m) + Key("kwarg:a").valueIn(m); got != "" {
			t.Errorf("the arguments %s: got %q, want no key", broken, got)
		}
	}
	if bad := []Key{"tenant", "task:x", "header:", "arg:-1", "arg:x"}; slices.ContainsFunc(bad, Key.valid) {
		t.Errorf("one of %q is valid", bad)
	}
}

func (r *rig) putTimed(n int, priority uint8, took time.Duration) {
	for range n {
		r.broker.Put("work", broker.Publication{
			Body:       fmt.Appendf(nil, `{"task":"timed","args":[%d],"kwargs":{"tenant":"a"}}`, took),
			Properties: broker.Properties{Priority: priority},
		})
	}
}

func timed(begun func(*task.Message)) *task.Mux {
	return handlers(map[string]task.HandlerFunc{"timed": func(ctx context.Context, m *task.Message) error {
		begun(m)
		took, err := strconv.Atoi(strings.Trim(string(m.Args), "[]"))
		return errors.Join(err, sleeper(time.Duration(took))(ctx, m))
	}})
}

func TestUrgentTasksPassTheBacklogOfTheirOwnKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		urgent, others := make(chan time.Time, 60), make(chan time.Time, 400) // when the tasks began
		queue := broker.Queue{Name: "work", Dead: &broker.Queue{Name: "dead"}, Priorities: 5}
		r := start(t, Pool{Queue: queue, Workers: 2, Fair: "kwarg:tenant", Mux: timed(func(m *task.Message) {
			if m.Priority > 0 {
				urgent <- time.Now()
			} else {
				others <- time.Now()
			}
		})})
		r.putTimed(400, 0, 100*time.Millisecond)
		wait(4 * time.Second)
		r.putTimed(60, 5, 100*time.Millisecond)
		r.until("all are done", func() bool { return r.stats().Acked == 460 })
		// The two workers begin their tasks in the same instant, in either order.
		first := <-urgent
		last := first
		for range len(urgent) {
			last = <-urgent
		}
		for range len(others) {
			if began := <-others; began.After(first) && began.Before(last) {
				t.Errorf("a task of priority 0 began at %v, while urgent ones waited", began)
			}
		}
		r.expect(r.finish())
	})
}

func TestSlowFirstTasksLeaveNoWorkerIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Workers: 2, Fair: "kwarg:tenant", Mux: timed(func(*task.Message) {})})
		begin := time.Now()
		r.putTimed(4, 0, 2*time.Second)
		r.putTimed(1000, 0, 5*time.Millisecond)
		wait(3 * time.Second)
		if s := r.stats(); s.Deferred < 900 || !s.DeferredUntil.After(time.Now()) {
			t.Errorf("got %d deferred tasks, due by %v, want most of the backlog and a time to come", s.Deferred, s.DeferredUntil)
		}
		r.until("all are done", func() bool { return r.stats().Acked == 1004 })
		if took := time.Since(begin); took > 9*time.Second {
			t.Errorf("6.5 s of work took %v", took)
		}
		wait(2 * time.Second)
		if r.stats().Deferred != 0 {
			t.Errorf("got %d deferred tasks at the end", r.stats().Deferred)
		}
		r.expect(r.finish())
	})
}

func TestABacklogIsDeferredAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun register
		r := start(t, Pool{Fair: "kwarg:tenant", High: 10, Low: 4, Mux: begun.mux()})
		r.putFor("abcdef", 0) // each key has one task, so there is nothing to defer
		r.putFor("ffff", 0)
		wait(500 * time.Millisecond) // no task has ended yet
		if s := r.stats(); s.PutOff == 0 {
			t.Error("no task of the backlog was deferred")
		}
		r.until("all are done", func() bool { return r.stats().Acked == 10 })
		r.expect(r.finish())
	})
}

func BenchmarkKey(b *testing.B) {
	p := newPool(withQueue(Pool{}).withDefaults(), slog.Default())
	d := &broker.Delivery{Body: []byte(`{"task":"charge","kwargs":{"order":12345,"tenant":17,"note":""}}`)}
	for b.Loop() {
		Key("kwarg:tenant").of(p, d)
	}
}
