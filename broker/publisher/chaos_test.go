package publisher_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"
)

// Under any broker fault, each publication gets one result. Accepted messages are in the queue, and those
// reported as unpublished are not.
func TestChaos(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		spooled := rapid.Bool().Draw(rt, "spool")
		o := publisher.Options{Window: rapid.IntRange(1, 20).Draw(rt, "window"), FailBlocked: rapid.Bool().Draw(rt, "fail blocked")}
		if spooled {
			o.SpoolDir = t.TempDir()
		}
		steps := rapid.SliceOfN(rapid.Custom(drawChaosStep), 10, 60).Draw(rt, "steps")
		var err error
		synctest.Test(t, func(t *testing.T) { _, err = playChaos(t, o, steps) })
		if err != nil {
			rt.Fatal(err)
		}
	})
}

// The random cases of a short run need not have each kind of result.
func TestChaosWithEachKindOfResult(t *testing.T) {
	publish := chaosStep{"publish", 100 * time.Millisecond}
	pause := chaosStep{"wait", time.Second}
	for want, steps := range map[chaosResults][]chaosStep{
		{sent: 1}:    {publish, pause},
		{unknown: 1}: {{action: "hold"}, publish, pause},
		{unsent: 1}:  {{action: "return"}, publish, pause},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got, err := playChaos(t, publisher.Options{}, steps); err != nil || got != want {
				t.Errorf("%v: got %+v and the error %v, want %+v", steps, got, err, want)
			}
		})
	}
}

// chaosStep is a publication with its time limit, a wait with its length, or a change of the broker.
type chaosStep struct {
	action string
	time   time.Duration
}

func drawChaosStep(rt *rapid.T) chaosStep {
	step := chaosStep{action: rapid.SampledFrom([]string{
		"publish", "publish", "publish", "publish", "cut", "deny", "admit", "refuse", "return", "accept", "hold", "release", "block", "unblock", "wait", "wait",
	}).Draw(rt, "action")}
	switch step.action {
	case "publish":
		step.time = time.Duration(rapid.SampledFrom([]int{1, 100, 5_000, 600_000}).Draw(rt, "limit")) * time.Millisecond
	case "wait":
		step.time = time.Duration(rapid.IntRange(1, 4000).Draw(rt, "ms")) * time.Millisecond
	}
	return step
}

type chaosResults struct{ sent, unsent, unknown int }

// playChaos runs the steps in a synctest bubble, and counts the results. The error describes the first wrong one.
func playChaos(t *testing.T, o publisher.Options, steps []chaosStep) (results chaosResults, _ error) {
	s := newStage()
	o.Dialer = s
	p := open(t, o)
	receipts := misbehave(t, steps, s, p)
	s.Deny(nil)
	s.Refuse(nil)
	s.release()
	<-time.After(2 * time.Minute)
	shut(t, p)
	arrived := s.ids("work")
	for _, r := range receipts {
		outcome, err := r.Result()
		here := slices.Contains(arrived, r.MessageID())
		switch {
		case outcome != 0:
			results.sent++
			if !here {
				return results, fmt.Errorf("%s was %v and is not there", r.MessageID(), outcome)
			}
		case errors.Is(err, broker.ErrUnknown):
			results.unknown++
		default:
			results.unsent++
			if here {
				return results, fmt.Errorf("%s is there: %w", r.MessageID(), err)
			}
		}
	}
	if st := p.Stats(); st.Open != 0 || int(st.Confirmed+st.Spooled+st.Returned+st.Unknown+st.Failed) != len(receipts) {
		return results, fmt.Errorf("%d receipts, stats: %+v", len(receipts), st)
	}
	return results, nil
}

// misbehave publishes while the broker has the faults of the steps.
func misbehave(t *testing.T, steps []chaosStep, s *stage, p *publisher.Publisher) (receipts []*publisher.Receipt) {
	unblock := func() {}
	defer func() { unblock() }()
	for _, step := range steps {
		switch step.action {
		case "publish":
			ctx, cancel := context.WithTimeout(t.Context(), step.time)
			t.Cleanup(cancel)
			if r, err := p.Async(ctx, message("")); err == nil {
				receipts = append(receipts, r)
			}
		case "cut":
			s.cut()
		case "deny":
			s.Deny(broker.ErrUnreachable)
		case "admit":
			s.Deny(nil)
		case "refuse":
			s.Refuse(broker.ErrRefused)
		case "return":
			s.Refuse(broker.ErrUnroutable)
		case "accept":
			s.Refuse(nil)
		case "hold":
			s.hold()
		case "release":
			s.release()
		case "block":
			unblock()
			unblock = s.block("low on memory")
		case "unblock":
			unblock()
			unblock = func() {}
		case "wait":
			<-time.After(step.time)
		}
	}
	return receipts
}
