package server

import (
	"context"
	"log/slog"
	"os"
	"sync"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// Standby serves an application while the worker program loads, before the instance knows its pools. It
// runs the embedded broker, and answers requests to the job store.
type Standby struct {
	logs *control.Logs
	log  *slog.Logger
	own  *ownBroker // nil if it runs no broker, or if the instance has taken that over

	stop     context.CancelFunc
	requests sync.WaitGroup
}

// StartStandby starts what it can of the configuration f, whose pools it ignores. It reports no error, because
// the instance does that. The caller must call Close.
//
// It leaves a new data directory alone. That has no queues yet, and a sender waits for a broker that is
// starting, but fails at once without its queue.
func StartStandby(ctx context.Context, f *config.File, log *slog.Logger) *Standby {
	s := new(Standby)
	s.logs, s.log = remember(log)
	ctx, s.stop = context.WithCancel(ctx)
	o, err := f.Options(nil, nil)
	if err != nil {
		return s
	}
	if f.Broker.IsEmbedded() {
		if localdata.In(f.Broker.Embedded.Dir).Broker == "" {
			return s
		}
		if s.own, err = openBroker(ctx, f, s.log); err != nil {
			return s
		}
		s.own.accept(ctx)
		o.Dialer, err = inProcess(f, s.own, o.Logger)
	}
	if file := localdata.StoreFile(f); err == nil && file != "" {
		_, err = os.Stat(file) // the instance must notice a store that was lost
	}
	if err == nil {
		// Goroutines: runs a System until Close, which waits for it.
		s.requests.Go(func() { s.log.Debug("the standby has ended", "err", answerRequests(ctx, f, o)) })
	}
	return s
}

func answerRequests(ctx context.Context, f *config.File, o actors.Options) error {
	o.Pools = nil
	o.Outboxes = nil
	o.RequestsOnly = true
	introduce(&o.Fleet)
	closeStore, err := storeFor(ctx, f, &o, o.Logger)
	if err != nil {
		return err
	}
	defer closeStore()
	system, err := actors.New(o)
	if err != nil {
		return err
	}
	return system.Run(ctx)
}

// handOver stops answering requests, which wait in their queue, and returns the broker or nil. s may be nil.
func (s *Standby) handOver() *ownBroker {
	if s == nil {
		return nil
	}
	s.stop()
	s.requests.Wait()
	own := s.own
	s.own = nil
	return own
}

// Close stops whatever no instance has taken over.
func (s *Standby) Close() {
	if own := s.handOver(); own != nil {
		if err := own.close(); err != nil {
			s.log.Error("cannot close the embedded broker", "err", err)
		}
	}
}
