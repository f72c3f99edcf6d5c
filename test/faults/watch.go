package faults

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

// watch polls an instance and records the changes in its /readyz status and in the output of
// `magne-actors why` for the pool.
type watch struct {
	in     *app
	ctx    context.Context // context of the polling requests; stop cancels it
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	ready []observation // changes only, oldest first
	why   []observation
}

// observation is a polled result with the time at which it was first seen.
type observation struct {
	at   time.Time
	ok   bool // whether /readyz succeeded
	text string
}

// pollInterval is the time between two polls of the instance.
const pollInterval = 50 * time.Millisecond

// newWatch starts polling the instance until stop is called.
func newWatch(ctx context.Context, in *app) *watch {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	w := &watch{in: in, ctx: ctx, cancel: cancel}
	// Goroutines: one polls /readyz and one the supervision tree; stop waits for both.
	w.wg.Go(func() {
		for ctx.Err() == nil {
			ok, text := in.ready(ctx)
			w.note(&w.ready, observation{time.Now(), ok, text}, func(a, b observation) bool { return a.ok == b.ok })
			pause(ctx, pollInterval)
		}
	})
	w.wg.Go(func() {
		for ctx.Err() == nil {
			if root, err := in.client.Tree(ctx); err == nil {
				text := strings.Join(treeview.Why(root, "router:p", time.Now()), " ")
				w.note(&w.why, observation{time.Now(), true, text}, func(a, b observation) bool { return a.text == b.text })
			}
			pause(ctx, pollInterval)
		}
	})
	return w
}

func (w *watch) note(list *[]observation, a observation, same func(a, b observation) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n := len(*list); n > 0 && same((*list)[n-1], a) {
		return
	}
	*list = append(*list, a)
}

func (w *watch) stop() {
	w.cancel()
	w.wg.Wait()
}

// isReady reports whether the latest request to /readyz succeeded.
func (w *watch) isReady() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.ready) > 0 && w.ready[len(w.ready)-1].ok
}

// readyzFailed returns when /readyz first failed between two times.
func (w *watch) readyzFailed(from, to time.Time) (time.Time, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.ready {
		if !a.ok && !a.at.Before(from) && a.at.Before(to) {
			return a.at, true
		}
	}
	return time.Time{}, false
}

// readyAt reports whether /readyz was succeeding at the given time.
func (w *watch) readyAt(at time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	ok := false
	for _, a := range w.ready {
		if a.at.After(at) {
			break
		}
		ok = a.ok
	}
	return ok
}

// whyBetween returns the outputs of `why` that first appeared between two times, newest first.
func (w *watch) whyBetween(from, to time.Time) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []string
	for _, a := range slices.Backward(w.why) {
		if !a.at.Before(from) && a.at.Before(to) {
			list = append(list, a.text)
		}
	}
	return list
}
