package actors

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// replaceWhileBusy starts to replace a pool whose job takes 10 s. A second job waits in the queue.
func replaceWhileBusy(t *testing.T) (r *rig, replaced <-chan error) {
	t.Helper()
	pool := withQueue(Pool{Workers: 1, Slots: 1, Fair: "task", Mux: naps(10 * time.Second)})
	r = start(t, pool)
	r.put(2, "nap")
	synctest.Wait()
	result := make(chan error, 1)
	go func() { result <- r.system.ReplacePool(t.Context(), pool) }()
	synctest.Wait()
	return r, result
}

func TestAChangeThatTimesOutBeforeItsTurnSaysThatNothingHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replaced := replaceWhileBusy(t)
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, errors.New("it continues in the background"))
		defer cancel()
		err := r.system.Scale(ctx, "work", 3)
		if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "continues") {
			t.Errorf(`got %v, want context.DeadlineExceeded without the word "continues"`, err)
		}
		r.expect(<-replaced)
		if size := r.stats().Size; size != 1 {
			t.Errorf("got %d workers, want 1", size)
		}
		r.expect(r.finish())
	})
}

func TestThePauseForAPurgeOutlastsAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replaced := replaceWhileBusy(t)
		wait(9 * time.Second)
		_, err := r.system.pauseForPurge(t.Context(), "work", "client")
		r.expect(errors.Join(err, <-replaced))
		synctest.Wait()
		if s, n := r.stats(), r.system.Inspect("router:work"); !s.Purging || s.Delivered > 0 || !strings.HasSuffix(n.Detail, treenode.PurgeDetail) {
			t.Errorf("got purging %v, %d deliveries, and the detail %q", s.Purging, s.Delivered, n.Detail)
		}
		r.until("the pause has expired", func() bool { return r.stats().Acked == 1 })
		r.expect(r.finish())
	})
}

func TestAPoolIsFoundBetweenItsRemovalAndItsReplacement(t *testing.T) {
	var pools poolList
	p := new(pool)
	p.Name = "work"
	end := pools.keepName(p)
	pools.put(nil)
	if got, err := pools.find("work"); got != p {
		t.Errorf("during the replacement: got %v", err)
	}
	end()
	if _, err := pools.find("work"); err == nil {
		t.Error("the pool is still found after its replacement has failed")
	}
}

func TestAReplacementWaitsForARestartThatOutlastsTheShutdownTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := withQueue(Pool{Workers: 1, Mux: naps(time.Second)})
		r := start(t, pool, func(o *Options) { o.Shutdown = time.Second })
		mayStop := make(chan struct{})
		slow := supervisor.Service(r.system.log, func(ctx context.Context) error {
			<-ctx.Done()
			<-mayStop
			return nil
		})
		r.expect(r.system.addChild(t.Context(), supervisor.Child{ID: "slow", Shutdown: time.Hour, Producer: slow}))
		results := make(chan error, 2)
		go func() { results <- r.system.Restart(t.Context(), "pools") }()
		synctest.Wait()
		go func() { results <- r.system.ReplacePool(t.Context(), pool) }()
		wait(time.Minute)
		close(mayStop)
		r.expect(errors.Join(<-results, <-results))
		r.put(1, "nap")
		r.until("the new pool runs a job", func() bool { return r.stats().Acked == 1 })
		r.expect(r.finish())
	})
}
