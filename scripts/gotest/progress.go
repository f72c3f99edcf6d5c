package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// progressEvery is the time between two lines about the progress. go test itself is silent while it compiles.
const progressEvery = 15 * time.Second

// progress follows which packages are being tested.
type progress struct {
	running map[string]bool
	ended   int
}

func (p *progress) note(e result) {
	switch {
	case e.Package == "" || e.Test != "":
	case e.Action == "start":
		p.running[e.Package] = true
	case e.isEnd():
		delete(p.running, e.Package)
		p.ended++
	}
}

func (p *progress) line(total int, elapsed time.Duration) string {
	doing := "compiling"
	if len(p.running) > 0 {
		names := strings.Join(slices.Sorted(maps.Keys(p.running)), ", ")
		doing = "testing " + strings.ReplaceAll(names, modulePath+"/", "")
	}
	return fmt.Sprintf("Progress: %d of %d packages after %.0f s, %s", p.ended, total, elapsed.Seconds(), doing)
}

// showProgress prints how many of the total packages have ended, until stop is called.
func (r *report) showProgress(total int) (stop func()) {
	began := time.Now()
	ticker := time.NewTicker(progressEvery)
	stopped := make(chan struct{})
	var printing sync.WaitGroup
	// Goroutines: one, which has ended when stop returns.
	printing.Go(func() {
		for {
			select {
			case <-ticker.C:
				r.printProgress(total, time.Since(began))
			case <-stopped:
				return
			}
		}
	})
	return func() {
		close(stopped)
		printing.Wait()
	}
}

func (r *report) printProgress(total int, elapsed time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.verbose { // the line could split the output of a test or benchmark
		fmt.Fprintln(r.out, r.progress.line(total, elapsed))
	}
}
