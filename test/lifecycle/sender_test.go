package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/queued"
	"github.com/magne-actors/magne-actors/task"
)

// This file sends the jobs of a sequence.

var errKilled = errors.New("the sender was killed")

// sender stops where its step says, and notes what the store has answered.
type sender struct {
	runtime *magne.Runtime
	killed  string
	begun   *sync.WaitGroup // the simultaneous senders; one that began after the end of the job would rightly start another
	shares  bool            // the store has found a pending job
	err     error

	asksStore bool // the id is checked, and the job gets a record
}

func (s *sender) Send(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) error {
	if s.killed == beforePublish {
		return errKilled
	}
	if !s.asksStore { // like the outbox and other clients
		ctx = queued.Wanted{}.Context(ctx)
	}
	return s.runtime.Send(ctx, queue, m, opts...)
}

func (s *sender) Call(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) (json.RawMessage, error) {
	if s.killed == afterPublish && m.Name == "magne.replace" {
		return nil, errKilled
	}
	reply, err := s.runtime.Call(ctx, queue, m, opts...)
	s.shares = s.shares || strings.Contains(string(reply), `"pending":true`)
	if m.Name == "magne.revision" {
		s.begun.Done()
		s.begun.Wait()
	}
	return reply, err
}

func (s *session) send(ctx context.Context, m *magne.Runtime, e *event) {
	original := e
	if e.op == sendAgain {
		original = last(s.history.on(e.id, send))
	} else if e.equal {
		original = s.history.sends(e.id)[0]
	} else {
		e.job = len(s.history.events) + 1
	}
	if original == nil {
		return
	}
	e.job = original.job
	e.unlessPending = e.op == unlessPending
	e.before = s.stateFor(ctx, m, e)
	f := definition(original.task)
	f.RecordQueued = e.recorded && e.killed == "" // the only request that writes comes after the publish
	senders := make([]sender, max(e.senders, 1))
	var all, begun sync.WaitGroup
	begun.Add(len(senders))
	for i := range senders {
		by := &senders[i]
		by.runtime = m
		by.begun = &begun
		by.killed = e.killed
		by.asksStore = f.RecordQueued
		all.Go(func() { _, by.err = f.Send(ctx, by, arguments{e.job, original.fails, original.takes}, optionsOf(e)...) })
	}
	all.Wait()
	shares := true
	for _, by := range senders {
		shares = shares && by.shares
		if !errors.Is(by.err, errKilled) && !errors.Is(by.err, publisher.ErrIDInUse) {
			check(by.err)
		}
	}
	e.state = s.stateFor(ctx, m, e)
	switch {
	case e.killed == beforePublish, errors.Is(senders[0].err, publisher.ErrIDInUse):
		e.op = unsent
	case e.unlessPending && shares:
		e.op = share
	case e.unlessPending:
		e.op = replace
	}
}

// stateFor returns the state of an id, if the send of e promises a record.
func (s *session) stateFor(ctx context.Context, m *magne.Runtime, e *event) string {
	if !e.recorded && !e.unlessPending {
		return ""
	}
	return string(must(m.System().Store().GetIn(ctx, e.id, "")).State)
}

func optionsOf(e *event) []magne.Option {
	options := []magne.Option{magne.ID(e.id), magne.In(seconds(e.delay))}
	if e.expires > 0 {
		options = append(options, magne.Until(time.Now().Add(seconds(e.delay+e.expires))))
	}
	switch e.op {
	case replace:
		return append(options, magne.Replace())
	case unlessPending:
		return append(options, magne.UnlessPending())
	}
	return options
}
