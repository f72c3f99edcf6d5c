package actors

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

func TestTreatmentOfReturnedMessages(t *testing.T) {
	type h = returnHistory
	for name, c := range map[string]struct {
		history returnHistory
		want    treatment
	}{
		"returned twice":               {h{returns: 2, redelivered: true, counted: true}, treatment{}},
		"returned three times":         {h{returns: 3, redelivered: true, counted: true}, treatment{retryIt, slowStart, 0}},
		"after a pause here":           {h{returns: 3, redelivered: true, counted: true, requeued: true}, treatment{retryIt, slowStart, 0}},
		"after lost connections":       {h{returns: 3, redelivered: true, counted: true, lostConsumer: true}, treatment{retryIt, unsuspected, 0}},
		"after one lost connection":    {h{returns: 1, redelivered: true, counted: true, lostConsumer: true}, treatment{}},
		"new suspect":                  {h{suspect: true}, treatment{0, slowStart, 0}},
		"suspect after a crash":        {h{returns: 1, suspect: true, redelivered: true, counted: true}, treatment{0, runAlone, 0}},
		"second suspect after a crash": {h{returns: 2, suspect: true, redelivered: true, counted: true, aloneTaken: true}, treatment{retryIt, slowStart, 0}},
		"suspect after three crashes":  {h{returns: 3, suspect: true, redelivered: true, counted: true}, treatment{deadLetterIt, slowStart, 0}},
		"suspect on a bad network":     {h{returns: 3, suspect: true, redelivered: true, counted: true, lostConsumer: true}, treatment{retryIt, slowStart, 0}},
		"classic":                      {h{returns: 2, redelivered: true}, treatment{retryIt, unsuspected, 2}},
		"classic, recorded":            {h{returns: 2}, treatment{}},
		"classic after a pause here":   {h{returns: 3, redelivered: true, requeued: true}, treatment{}},
		"classic suspect":              {h{returns: 1, suspect: true, redelivered: true}, treatment{retryIt, slowStart, 1}},
		"classic suspect, recorded":    {h{returns: 1, suspect: true, lostConsumer: true}, treatment{0, runAlone, 0}},
	} {
		if got := c.history.treat(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// company records the most tasks that ran at once while the task "suspect" did.
type company struct{ running, most atomic.Int32 }

func (c *company) mux() *task.Mux {
	return handlers(map[string]task.HandlerFunc{
		"suspect": func(context.Context, *task.Message) error {
			for range 10 {
				c.most.Store(max(c.most.Load(), c.running.Load()))
				wait(time.Second)
			}
			return nil
		},
		"nap": func(ctx context.Context, m *task.Message) error {
			c.running.Add(1)
			defer c.running.Add(-1)
			return sleeper(3*time.Second)(ctx, m)
		},
	})
}

func returnedMessage(name string, returns int, suspect bool) broker.Publication {
	p := broker.Publication{Body: []byte(`{"task":"` + name + `"}`)}
	p.Headers = map[string]any{broker.HeaderReturns: int64(returns)}
	if suspect {
		p.Headers[broker.HeaderSuspect] = true
	}
	return p
}

func TestASuspectRunsAloneInTheInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c company
		r := start(t, Pool{Slots: 4, High: 20, Mux: c.mux()}, func(o *Options) {
			o.Pools = append(o.Pools, withQueue(Pool{Queue: broker.Queue{Name: "other", Dead: &broker.Queue{Name: "dead"}}, Slots: 2, Mux: c.mux()}))
		})
		for range 6 {
			r.broker.Put("other", broker.Publication{Body: []byte(`{"task":"nap"}`)})
		}
		synctest.Wait()
		r.broker.Put("work", returnedMessage("suspect", 1, true))
		r.put(6, "nap")
		wait(5 * time.Second)
		if s := r.system.Stats(); s[0].AloneIn != "work" || s[1].AloneIn != "work" || s[0].Running != 1 {
			t.Errorf("got alone in %q and %q with %d running, want the suspect to run in work", s[0].AloneIn, s[1].AloneIn, s[0].Running)
		}
		r.until("all are done", func() bool { return r.broker.Acked() == 13 })
		if s := r.system.Stats()[0]; c.most.Load() != 0 || s.Cleared != 1 || s.AloneIn != "" {
			t.Errorf("got %d tasks beside the suspect, %d cleared, alone in %q, want 0, 1, none", c.most.Load(), s.Cleared, s.AloneIn)
		}
		r.expect(r.finish())
	})
}

// A suspect does not wait for hours for a long task, since nothing else starts meanwhile.
func TestASuspectWaitsOnlySoLongToBeAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Slots: 2, Mux: handlers(map[string]task.HandlerFunc{"long": sleeper(time.Hour), "nap": sleeper(time.Second)})})
		r.put(1, "long")
		synctest.Wait()
		r.broker.Put("work", returnedMessage("nap", 1, true))
		if wait(aloneWait + 2*time.Second); r.broker.Acked() != 1 {
			t.Error("the suspect has not run")
		}
		r.expect(r.finish())
	})
}

func TestSuspectsStartSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c company
		r := start(t, Pool{Slots: 100, Mux: c.mux()})
		for range 15 {
			r.broker.Put("work", returnedMessage("nap", suspectAfter, false))
		}
		wait(time.Second)
		for _, want := range []int32{1, 2, 4, 8, 0} {
			if got := c.running.Load(); got != want {
				t.Errorf("got %d running, want %d", got, want)
			}
			wait(3 * time.Second)
		}
		if s := r.stats(); s.Acked != 15 || s.Retried != 0 || s.Requeued != 15 {
			t.Errorf("got %d done, %d retried, %d requeued, want 15, 0, 15", s.Acked, s.Retried, s.Requeued)
		}
		r.expect(r.finish())
	})
}

// silent is a broker that never confirms a publication.
type silent struct{ broker.Dialer }

type silentSession struct{ broker.Session }

func (d silent) Dial(ctx context.Context) (broker.Session, error) {
	s, err := d.Dialer.Dial(ctx)
	return silentSession{s}, err
}

func (silentSession) Publish(context.Context, *broker.Publication, func(error)) error { return nil }

// If the suspect killed the instance before its neighbour was republished, both would return
// equally often, and both would become dead letters.
func TestASuspectWaitsUntilItsNeighboursAreRepublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Slots: 2, Mux: naps(0)}, func(o *Options) { o.Dialer = silent{o.Dialer} })
		r.broker.Put("work", returnedMessage("nap", 1, true))
		r.broker.Put("work", returnedMessage("nap", 1, true))
		if wait(republishWithin / 2); r.stats().Acked != 0 {
			t.Error("the suspect ran before the broker had confirmed the copy of its neighbour")
		}
		r.until("both have run", func() bool { return r.stats().Acked == 2 })
		r.expect(r.finish())
	})
}

// If the next suspect killed the instance earlier, the one that has just survived its run
// would return again, and in the end become a dead letter.
func TestASuspectWaitsForTheAckOfTheOneThatRanAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Bool
		retry := Retry{Delay: DelayMemory, Backoff: supervisor.Backoff{Initial: 5 * time.Second, Max: 5 * time.Second}}
		r := start(t, Pool{Slots: 2, High: 20, Retry: retry, Mux: handlers(map[string]task.HandlerFunc{
			"flaky": func(_ context.Context, m *task.Message) error {
				if m.Attempt == 1 {
					return errFlaky
				}
				return nil
			},
			"next": func(context.Context, *task.Message) error { started.Store(true); return nil },
		})})
		r.broker.Put("work", returnedMessage("flaky", 1, true))
		r.broker.Put("work", returnedMessage("next", 0, true))
		if wait(2 * time.Second); started.Load() {
			t.Error("the next suspect started while the first was unsettled")
		}
		r.until("both have succeeded", func() bool { return r.stats().Acked == 2 })
		r.expect(r.finish())
	})
}

func TestAReturnedMessageRunsIfItCannotBeRepublished(t *testing.T) {
	for _, refused := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, Pool{Mux: naps(0)}, func(o *Options) {
				if !refused {
					o.Dialer = silent{o.Dialer}
				}
			})
			r.broker.Refuse(broker.ErrForbidden)
			for range 5 {
				r.broker.Put("work", returnedMessage("nap", suspectAfter, false))
			}
			if !refused {
				wait(republishWithin)
			}
			if wait(time.Second); r.stats().Acked != 5 {
				t.Errorf("refused %v: got %d done, want 5", refused, r.stats().Acked)
			}
			r.expect(r.finish())
		})
	}
}

// Lost connections make no suspect and no dead letter of a message that waits.
func TestLostConnectionsAccuseNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{High: 5, Mux: handlers(map[string]task.HandlerFunc{"long": sleeper(12 * time.Minute), "nap": sleeper(0)})})
		r.broker.Put("work", broker.Publication{Properties: broker.Properties{MessageID: "long"}, Body: []byte(`{"task":"long"}`)})
		r.put(3, "nap")
		for range 10 {
			wait(time.Minute)
			r.broker.CutSessions()
		}
		wait(time.Hour)
		if s := r.stats(); s.Acked != 4 || s.Requeued != 0 || s.DeadLettered != 0 {
			t.Errorf("got %d done, %d republished, %d dead letters, want 4, 0, 0", s.Acked, s.Requeued, s.DeadLettered)
		}
		r.expect(r.finish())
	})
}
