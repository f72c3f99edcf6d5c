package publisher_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// TestCall: the result of a task comes back, also when all connections are cut while it runs.
func TestCall(t *testing.T) {
	var faults embedded.Faults
	b, err := embedded.Open(embedded.Options{Faults: &faults})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	d := amqp.Dialer{URL: "amqp://guest:guest@embedded/", NetDial: func(ctx context.Context, _, _ string) (net.Conn, error) { return b.Dial(ctx) }}
	mux := task.NewMux()
	mux.Handle("half", task.FuncResult(func(_ context.Context, n int) (int, error) {
		switch {
		case n < 0:
			faults.DropConnections()
		case n%2 != 0:
			return 0, task.Discard(fmt.Errorf("%d is odd", n))
		}
		return n / 2, nil
	}))
	system, err := actors.New(actors.Options{Dialer: d, Pools: []actors.Pool{{Queue: amqp.QuorumQueue("work"), Codec: codec.JSON{}, Mux: mux, Slots: 4}}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	ended := make(chan error, 1)
	go func() { ended <- system.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	<-system.Ready()

	d.OneConnection = true
	p := open(t, publisher.Options{Dialer: d, MinBackoff: time.Millisecond, MaxBackoff: 10 * time.Millisecond})
	half := func(n int) (string, error) {
		result, err := p.Call(ctx, "work", &task.Message{ID: fmt.Sprint(n), Name: "half", Args: fmt.Appendf(nil, "[%d]", n)})
		return string(result), err
	}
	for _, n := range []int{8, -8, 10, -10} {
		if got, err := half(n); got != fmt.Sprint(n/2) || err != nil {
			t.Errorf("half of %d: %q, %v", n, got, err)
		}
	}
	_, err = half(7)
	want := &publisher.TaskError{ID: "7", State: "failed", Kind: "error", Message: "7 is odd", Reason: "discarded"}
	if got, _ := errors.AsType[*publisher.TaskError](err); !cmp.Equal(got, want) || err.Error() != "job 7 has failed: error: 7 is odd" {
		t.Errorf("got %v, want %v", err, want)
	}
	if _, err := p.Call(ctx, "wrok", &task.Message{Name: "half"}); !errors.Is(err, broker.ErrUnroutable) {
		t.Errorf("without a queue: %v", err)
	}
	// Nobody answers.
	other := amqp.QuorumQueue("other")
	read(ctx, t, d, other, nil)
	short, end := context.WithCancel(ctx)
	calls := make(chan error, 2)
	go func() {
		_, err := p.Call(short, other.Name, &task.Message{ID: "1", Name: "half"})
		calls <- err
	}()
	read(ctx, t, d, other, map[string]bool{"1": true})
	end()
	if err := <-calls; !errors.Is(err, context.Canceled) || errors.Is(err, broker.ErrUnknown) {
		t.Errorf("after the end of its context: %v", err)
	}
	go func() {
		_, err := p.Call(ctx, other.Name, &task.Message{ID: "2", Name: "half"})
		calls <- err
	}()
	read(ctx, t, d, other, map[string]bool{"2": true})
	shut(t, p)
	if err := <-calls; !errors.Is(err, publisher.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}
