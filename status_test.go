package magne_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// storeStub replies to each request with a record. Without one, it fails as if the database were down.
type storeStub struct{ record *store.Record }

func (s storeStub) Call(_ context.Context, _ string, m *task.Message, _ ...publisher.TaskOption) (json.RawMessage, error) {
	if s.record == nil {
		return nil, &publisher.TaskError{ID: m.ID, State: "failed", Kind: store.KindUnavailable, Message: "disk full"}
	}
	return json.Marshal(s.record)
}

func TestErrorsOfTheStoreLeaveOutTheRequestID(t *testing.T) {
	ctx := t.Context()
	var down storeStub
	errorOf := func(_ any, err error) error { return err }
	for action, err := range map[string]error{
		`magne.status of job "a"`:     errorOf(magne.Status(ctx, down, "a")),
		`magne.cancel of job "a"`:     errorOf(magne.Cancel(ctx, down, "a")),
		`magne.signal of job "a"`:     errorOf(magne.Signal(ctx, down, "a", "paid", true)),
		`list jobs`:                   errorOf(magne.List(ctx, down, store.Filter{})),
		`count the jobs of queue "q"`: errorOf(magne.Counts(ctx, down, "q")),
	} {
		want := "magne: " + action + ": the request to the job store has failed: store_unavailable: disk full"
		if err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
		if failed, ok := errors.AsType[*publisher.TaskError](err); !ok || failed.Kind != store.KindUnavailable || failed.ID == "" {
			t.Errorf("%s: got %#v, want a TaskError with its kind and id", action, failed)
		}
		if got := task.ErrorKind(err); got != "publisher.TaskError" {
			t.Errorf("%s: got the kind %s for retry_on, want publisher.TaskError", action, got)
		}
	}
}

// failingCaller fails with each of its errors in turn.
type failingCaller struct{ errs []error }

func (c *failingCaller) Call(context.Context, string, *task.Message, ...publisher.TaskOption) (json.RawMessage, error) {
	err := c.errs[0]
	c.errs = c.errs[1:]
	return nil, err
}

func TestARequestThatMayHaveArrivedIsNotReportedAsNotSent(t *testing.T) {
	ctx := t.Context()
	for name, request := range map[string]func(magne.Caller) (store.Record, error){
		"signal": func(to magne.Caller) (store.Record, error) { return magne.Signal(ctx, to, "a", "paid", true) },
		"cancel": func(to magne.Caller) (store.Record, error) { return magne.Cancel(ctx, to, "a") },
	} {
		for _, cause := range []error{publisher.ErrClosed, context.DeadlineExceeded, broker.ErrUnroutable} {
			unsent := fmt.Errorf("not published: %w", cause)
			_, err := request(&failingCaller{[]error{broker.ErrUnknown, unsent}})
			want := "magne: magne." + name + ` of job "a": ` + broker.ErrUnknown.Error()
			if !errors.Is(err, broker.ErrUnknown) || !errors.Is(err, cause) || err.Error() != want {
				t.Errorf("%s, %v: got %v, want %s", name, cause, err, want)
			}
			if _, err := request(&failingCaller{[]error{unsent}}); errors.Is(err, broker.ErrUnknown) || !errors.Is(err, unsent) {
				t.Errorf("%s, %v: got %v for a single attempt, want %v", name, cause, err, unsent)
			}
		}
	}
}

func TestARecorderDoesNotCallAnInvalidRequestAJob(t *testing.T) {
	_, err := magne.Counts(t.Context(), new(magnetest.Recorder), "")
	const want = "the request to the job store has failed: invalid_request"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestWaitNamesTheJobThatHasFailed(t *testing.T) {
	record := &store.Record{ID: "a", State: store.Failed, Error: &store.Failure{Kind: store.KindUnavailable}}
	_, err := magne.Wait[int](t.Context(), storeStub{record}, "a")
	const want = "magne: job a has failed: store_unavailable"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// lastReply cancels the caller's context after one request.
type lastReply struct {
	record *store.Record // nil: no reply
	cancel context.CancelFunc
}

func (l lastReply) Call(ctx context.Context, _ string, _ *task.Message, _ ...publisher.TaskOption) (json.RawMessage, error) {
	l.cancel()
	if l.record == nil {
		return nil, ctx.Err()
	}
	return json.Marshal(l.record)
}

func TestWaitWithoutARecordNamesTheSetting(t *testing.T) {
	for _, record := range []*store.Record{nil, {ID: "a", State: store.Unknown}} {
		ctx, cancel := context.WithCancel(t.Context())
		_, err := magne.Wait[int](ctx, lastReply{record, cancel}, "a")
		if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "store: true") || strings.Contains(err.Error(), "has not ended") {
			t.Errorf("got %v, want an error that names store: true and does not say that the job has not ended", err)
		}
	}
}
