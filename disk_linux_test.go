package magne_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/supervisor"
)

// failWrites makes this process's descriptor of a file read-only.
func failWrites(t *testing.T, path string) {
	t.Helper()
	readOnly, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	want, err := readOnly.Stat()
	if err != nil {
		t.Fatal(err)
	}
	links, _ := filepath.Glob("/proc/self/fd/*") // the pattern is valid
	for _, link := range links {
		fd, _ := strconv.Atoi(filepath.Base(link))
		if got, err := os.Stat(link); err == nil && os.SameFile(got, want) && fd != int(readOnly.Fd()) {
			if err := syscall.Dup3(int(readOnly.Fd()), fd, syscall.O_CLOEXEC); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%s is not open", path)
}

func TestAFailedWriteEndsTheRuntime(t *testing.T) {
	dir := t.TempDir()
	r, err := magne.Start(t.Context(), magne.Options{Dir: dir, Logger: quiet(t)}, resize.Do(ignore[Resize]))
	if err != nil {
		t.Fatal(err)
	}
	failWrites(t, filepath.Join(dir, "0000000001.seg"))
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

// The broker still delivers such a message, so a refusal would be untrue.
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
	failWrites(t, filepath.Join(dir, "0000000001.seg"))
	err = broker.PublishAndWait(t.Context(), session, &broker.Publication{RoutingKey: "work", Body: []byte("job")})
	if !errors.Is(err, broker.ErrUnknown) {
		t.Errorf("got %v, want an unknown outcome", err)
	}
}
