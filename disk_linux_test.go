package magne_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/refusal"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

func TestAFailedWriteEndsTheRuntime(t *testing.T) {
	dir := t.TempDir()
	r, err := magne.Start(t.Context(), magne.Options{Dir: dir, Logger: quiet(t)}, resize.Do(ignore[Resize]))
	if err != nil {
		t.Fatal(err)
	}
	testenv.FailWrites(t, filepath.Join(dir, "0000000001.seg"))
	sent := make(chan error)
	go func() {
		_, err := resize.Send(t.Context(), r, Resize{})
		sent <- err
	}()
	<-r.Done()
	err = r.Stop(context.WithoutCancel(t.Context()))
	if _, ok := errors.AsType[*supervisor.ExhaustedError](err); !ok || !errors.Is(err, syscall.EBADF) || !strings.Contains(err.Error(), "0000000001.seg") {
		t.Errorf("got %v, want an ExhaustedError with the file and its error", err)
	}
	if <-sent == nil {
		t.Error("Send has succeeded without a write")
	}
}

// The broker still delivers such a message, so a nack would be untrue. After a lost connection, senders would repeat it.
func TestTheOutcomeOfAFailedWriteIsUnknown(t *testing.T) {
	dir := t.TempDir()
	b, err := embedded.Open(embedded.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	session, err := amqp.Local(b.Dial).Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close(t.Context())
	if err := session.Declare(t.Context(), amqp.QuorumQueue("work")); err != nil {
		t.Fatal(err)
	}
	testenv.FailWrites(t, filepath.Join(dir, "0000000001.seg"))
	err = broker.PublishAndWait(t.Context(), session, &broker.Publication{RoutingKey: "work", Body: []byte("job")})
	if !errors.Is(err, broker.ErrRefused) || !errors.Is(err, refusal.ErrInconclusive) {
		t.Errorf("got %v, want a refusal with an unknown outcome", err)
	}
}
