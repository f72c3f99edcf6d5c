package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// sink is the HTTP endpoint of the instance's tasks. It records each execution in the ledger. One
// task in four is slow, one in eight fails on its first attempt, and one in sixteen fails
// permanently. So there are always running tasks, retries and dead letters when a fault strikes.
type sink struct {
	ledger *ledger
	url    string
	slow   time.Duration // duration of a slow task
	stall  atomic.Int64  // how many of the next slow tasks take stallDuration instead
	lag    atomic.Bool   // while set, every task takes lagDuration longer
	server *http.Server
	wg     sync.WaitGroup
}

const (
	quickTask     = 5 * time.Millisecond
	slowTask      = 400 * time.Millisecond
	soakTask      = 100 * time.Millisecond // replaces slowTask in a soak test
	lagDuration   = 800 * time.Millisecond
	stalled       = 5
	stallDuration = 10 * time.Second // longer than the consumer-timeout fault lasts
)

func newSink(ledger *ledger) (*sink, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("faults: endpoint: %w", err)
	}
	s := &sink{ledger: ledger, slow: slowTask, url: "http://" + l.Addr().String()}
	s.server = &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
	// Goroutines: the HTTP server; close waits for it.
	s.wg.Go(func() { _ = s.server.Serve(l) }) // Serve returns when close shuts the server down
	return s, nil
}

// ServeHTTP executes one task.
func (s *sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var task struct {
		Args    []int `json:"args"`
		Attempt int   `json:"attempt"`
	}
	if err := json.NewDecoder(r.Body).Decode(&task); err != nil || len(task.Args) != 1 {
		http.Error(w, "want one number", http.StatusBadRequest)
		return
	}
	n := task.Args[0]
	s.ledger.begun(n, task.Attempt)
	takes := quickTask
	if n%4 == 0 {
		takes = s.slow
	}
	if n%4 == 0 && s.stall.Add(-1) >= 0 {
		takes = stallDuration
	}
	if s.lag.Load() {
		takes += lagDuration
	}
	t := time.NewTimer(takes)
	defer t.Stop()
	select {
	case <-r.Context().Done(): // the instance cancelled the request, as in a forced shutdown
		return
	case <-t.C:
	}
	switch {
	case n%8 == 3 && task.Attempt < attempts:
		http.Error(w, "not yet", http.StatusInternalServerError)
	case n%16 == 5:
		http.Error(w, "never", http.StatusBadRequest)
	default:
		s.ledger.done(n)
	}
}

func (s *sink) close(ctx context.Context) {
	_ = s.server.Shutdown(ctx)
	_ = s.server.Close()
	s.wg.Wait()
}
