package actors

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet"
)

func TestThePauseForAPurge(t *testing.T) {
	withThrottle(t, 1, Throttle{Rate: 1, Burst: 1}, 0, func(f *throttled) {
		s := f.systems[0]
		ask := func(r fleet.DeferredRequest) {
			_, err := instance{s.fleet}.HandleDeferred(f.Context(), r)
			f.check(err)
		}
		consumes := func(when string, after time.Duration, want bool) {
			wait(after)
			if got := s.Stats()[0].Consuming; got != want {
				f.Errorf("%s: got consuming %v, want %v", when, got, want)
			}
		}
		ask(fleet.DeferredRequest{Pause: "other", Client: "a"})
		consumes("during the purge of another queue", time.Second, true)
		for range 2 {
			ask(fleet.DeferredRequest{Pause: "work", Client: "a"})
			ask(fleet.DeferredRequest{Resume: "work", Client: "b"})
			consumes("while the command renews its pause", fleet.PurgePause-time.Second, false)
		}
		consumes("after the command has died", 2*time.Second, true)

		ask(fleet.DeferredRequest{Pause: "work", Client: "a"})
		f.check(s.Pause(f.Context(), s.Stats()[0].Pool))
		ask(fleet.DeferredRequest{Resume: "work", Client: "a"})
		consumes("after an operator's pause", time.Minute, false)
	})
}
