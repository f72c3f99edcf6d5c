package server

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/actors"
)

// loadingPools has one pool, which has no worker until a given time.
type loadingPools struct {
	fakePools
	until time.Time
	then  actors.PoolStats
}

func (l *loadingPools) Stats() []actors.PoolStats {
	var s actors.PoolStats
	if !time.Now().Before(l.until) {
		s = l.then
	}
	s.Pool = "a"
	return []actors.PoolStats{s}
}

func TestReloadWaitsWhileAPoolLoads(t *testing.T) {
	running := actors.PoolStats{Workers: 1, Consuming: true}
	var crashed actors.PoolStats
	crashed.Outcomes.Crashes = 1
	for name, c := range map[string]struct {
		loads       time.Duration
		then        actors.PoolStats
		wait, fails bool
		longest     time.Duration
	}{
		"fast":                 {time.Second, running, true, false, 2 * time.Second},
		"slow":                 {80 * time.Second, running, true, false, 81 * time.Second},
		"slow, without wait":   {80 * time.Second, running, false, true, poolStartLimit},
		"beyond start_timeout": {90 * time.Second, crashed, true, true, 91 * time.Second},
		"no broker":            {time.Second, actors.PoolStats{Workers: 1}, true, true, time.Minute},
		"never":                {time.Hour, running, true, true, 10 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			next := parsed(t, "  a: {mode: process, start_timeout: 90s, process: {command: [/bin/cat]}}\n")
			r := reloading(t, parsed(t, echo("a", "")), nil, &next)
			begin := time.Now()
			r.system = &loadingPools{until: begin.Add(c.loads), then: c.then}
			r.start(t.Context())
			changes, err := r.reload(t.Context(), c.wait)
			if took := time.Since(begin); (err != nil) != c.fails || took > c.longest || actions(changes) != "restart a" {
				t.Errorf("%s: got %v and %v after %v", name, changes, err, took)
			}
		})
	}
}

func TestASlowReloadOfTheReplicasDoesNotDelayACorrection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := parsed(t, echo("a", ""))
		r := reloading(t, f, &fakePools{}, &f)
		tooSlow := errors.New("start_timeout has passed")
		reloads := make(chan func() outcome, 2)
		reloads <- func() outcome { <-time.After(time.Minute); return outcome{err: tooSlow} }
		reloads <- func() outcome { return outcome{} }
		var logged strings.Builder
		log := slog.New(slog.NewTextHandler(&logged, nil))
		r.do = func(context.Context) outcome { return inBackgroundAfter(poolStartLimit, log, <-reloads) }
		r.start(t.Context())
		first := make(chan error, 1)
		go func() { _, err := r.reload(t.Context(), true); first <- err }()
		synctest.Wait()
		begin := time.Now()
		if _, err := r.reload(t.Context(), true); err != nil || time.Since(begin) > poolStartLimit {
			t.Errorf("the correction: got %v after %v", err, time.Since(begin))
		}
		if err := <-first; !errors.Is(err, tooSlow) {
			t.Errorf("the first reload: got %v, want %v", err, tooSlow)
		}
		if !strings.Contains(logged.String(), tooSlow.Error()) {
			t.Errorf("the log lacks the late failure: %q", logged.String())
		}
	})
}
