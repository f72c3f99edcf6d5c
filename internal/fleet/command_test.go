package fleet

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

func TestASlowInstanceIsNotReportedAsSilent(t *testing.T) {
	inBubble(t, func(r *rig) {
		a, _, c := r.start("a"), r.start("b"), r.start("c")
		begin := time.Now()
		r.want("answers", len(r.all(Command{Op: OpTree}).Answers), 3)
		r.want("seconds with all there", int(time.Since(begin).Seconds()), 0)
		c.freeze(24 * time.Second)
		r.want("silent", r.all(Command{Op: OpTree}).Silent, []Identity{{Name: "c"}})
		r.want("seconds with a silent one", int(time.Since(begin).Seconds()), 10)
		r.want("the result after 10 s", string(r.all(Command{Op: OpScale, Workers: 10}).Answers[1].Result), `"scale"`)
		r.want("silent since", a.Status().Instances[2].Silent, begin)
	})
}

func TestNobodyIsThere(t *testing.T) {
	inBubble(t, func(r *rig) {
		_, err := Dial(r.Context(), r.dialer())
		r.want("without a fleet", errors.Is(err, ErrNobody), true)
		a := r.start("a")
		c := must(Dial(r.Context(), r.dialer()))
		defer c.Close(r.Context())
		a.freeze(Patience + time.Second)
		_, err = c.Leader(r.Context(), Command{Op: OpStatus})
		r.want("with a leader that hangs", errors.Is(err, ErrNoLeader), true)
		r.stop(a)
		_, err = c.All(r.Context(), Command{Op: OpTree})
		r.want("after its end", errors.Is(err, ErrNobody), true)
	})
}

func TestAClientWaitsOnlyForConnectedInstances(t *testing.T) {
	const busy = 5 * time.Second
	slow := func(_ *rig, n *node) { n.freeze(busy) }
	frozen := func(_ *rig, n *node) { n.freeze(2 * Patience) }
	killedUnnoticed := func(r *rig, n *node) {
		n.cutOff(time.Second)
		time.AfterFunc(firstCheck/2, n.disconnect)
	}
	for name, tt := range map[string]struct {
		others, silent int
		fault          func(*rig, *node)
		wait           time.Duration
		err            error
	}{
		"slow":                             {fault: slow, wait: busy},
		"frozen":                           {fault: frozen, wait: Patience, err: ErrUncertain},
		"stopped":                          {fault: (*rig).stop, err: ErrNobody},
		"killed":                           {fault: (*rig).kill, err: ErrNobody},
		"killed before the broker sees it": {fault: killedUnnoticed, err: ErrNobody},
		"one of two is slow":               {others: 1, fault: slow, wait: busy},
		"one of two is frozen":             {others: 1, fault: frozen, wait: Patience, silent: 1},
		"one of two is stopped":            {others: 1, fault: (*rig).stop},
		"one of two is killed":             {others: 1, fault: (*rig).kill, silent: 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(r *rig) {
				for range tt.others {
					r.start("other")
				}
				tt.fault(r, r.start("a"))
				c := must(Dial(r.Context(), r.dialer()))
				defer c.Close(r.Context())
				began := time.Now()
				replies, err := c.All(r.Context(), Command{Op: OpPause, On: "pool"})
				r.want("wait", time.Since(began).Truncate(time.Second), tt.wait)
				if !errors.Is(err, tt.err) {
					r.Fatalf("got %v, want %v", err, tt.err)
				}
				if err == nil {
					r.want("silent", len(replies.Silent), tt.silent)
				}
			})
		})
	}
}

func TestACommandReachesALeaderThatIsElectedLater(t *testing.T) {
	inBubble(t, func(r *rig) {
		a := r.start("a")
		r.start("b")
		a.cutOff(Patience)
		time.AfterFunc(time.Second, a.disconnect)
		r.want("the leader", r.decree(Command{Op: OpKeep, On: "pool"}).Name, "b")
	})
}

func TestASlowLeaderTriggersAScheduleOnce(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.start("a", every(time.Hour, "")).cutOff(3 * time.Second)
		r.decree(Command{Op: OpTrigger, On: "tick"})
		r.want("jobs", len(r.fired()), 1)
	})
}

func TestWhatIsRefused(t *testing.T) {
	inBubble(t, func(r *rig) {
		a := r.startWith(Options{Operators: []string{"ops"}})
		const refusal = `the user "guest" may not give commands: add it to fleet.operators of the instance`
		r.want("of all", r.all(Command{Op: OpPause, On: "pool"}).Answers[0].Error, refusal)
		r.want("of the leader", r.decree(Command{Op: OpKeep, On: "pool"}).Error, refusal)
		paused := []byte(`{"v":1,"epoch":99,"pauses":{"work":{}}}`)
		direct, dead := message(kindState, LeaderQueue, paused), message(kindState, keyAll, paused)
		direct.Exchange, dead.Headers = "", map[string]any{"x-death": []any{}}
		for _, p := range []*broker.Publication{
			direct, dead, message(kindState, keyAll, []byte(`{"v":2,"epoch":99}`)), message(kindState, keyLeader, []byte("[")),
			message(kindReport, keyLeader, []byte("null")), message(kindCommand, keyAll, []byte("{}")), message("newer", keyAll, nil),
		} {
			broker.PublishAndWait(r.Context(), r.session, p)
		}
		r.pass(time.Second)
		r.want("refused", a.Status().Counts.Refused, map[string]int64{refusedUser: 2, refusedRoute: 2, refusedFormat: 4})
		r.want("epoch and pauses", []int{int(r.newest().Epoch), len(a.Status().Pauses)}, []int{1, 0})
	})
}

func TestAScheduleIsPausedAndTriggered(t *testing.T) {
	inBubble(t, func(r *rig) {
		a, b := r.start("a"), r.start("b", every(10*time.Second, ""))
		r.decree(Command{Op: OpPauseSchedule, On: "tick", Until: time.Now().Add(30 * time.Second)})
		r.kill(a)
		r.want("next", b.Status().Schedules[0].Next.Format(time.TimeOnly), "00:00:30")
		r.pass(41 * time.Second)
		r.want("after its end", r.times(), "00:00:30 00:00:40")
		r.decree(Command{Op: OpPauseSchedule, On: "tick"})
		id := r.decree(Command{Op: OpTrigger, On: "tick"}).Result
		r.want("triggered", strconv.Quote(r.fired()[0].MessageID), string(id))
		r.pass(20 * time.Second)
		r.decree(Command{Op: OpResumeSchedule, On: "tick"})
		r.pass(10 * time.Second)
		r.want("after resume", r.times(), "00:01:10")
		r.want("another name", r.decree(Command{Op: OpTrigger, On: "tock"}).NotFound, true)
	})
}

func TestTheOldestCancellationIsDroppedAtTheLimit(t *testing.T) {
	l := &leader{session: &session{Member: New(Options{})}, state: emptyState()}
	for i := range maxCancelled + 1 {
		l.markCancelled(strconv.Itoa(i), Mark{At: time.Unix(int64(i), 0)})
	}
	if _, kept := l.state.Cancelled["0"]; kept || len(l.state.Cancelled) != maxCancelled {
		t.Errorf("got %d marks, the oldest among them: %v; want %d without it", len(l.state.Cancelled), kept, maxCancelled)
	}
}
