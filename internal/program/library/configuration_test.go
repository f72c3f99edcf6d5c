package library

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// `doctor` prints the warnings of the generated configuration.
func TestTheConfigurationWarnsOnlyIfWorkersWouldBeIdle(t *testing.T) {
	for _, c := range []struct{ workers, slots, high, warnings int }{
		{workers: 1, slots: 1},
		{workers: 1, slots: 4},
		{workers: 3, slots: 1},
		{workers: 20, slots: 1, high: 15, warnings: 1},
	} {
		mux := task.NewMux()
		mux.Handle("mail", task.HandlerFunc(func(context.Context, *task.Message) error { return nil }))
		pool := actors.Pool{Name: "work", Queue: amqp.QuorumQueue("work"), Codec: codec.JSON{}, Mux: mux, Workers: c.workers, Slots: c.slots, High: c.high}
		aboutFakeBroker := func(w *config.FieldError) bool { return w.Path == "broker.url" }
		if got := slices.DeleteFunc(configurationOf(t, pool).Warnings(), aboutFakeBroker); len(got) != c.warnings {
			t.Errorf("%+v: got the warnings %v, want %d", c, got, c.warnings)
		}
	}
}

func configurationOf(t *testing.T, pool actors.Pool) *config.File {
	t.Helper()
	system, err := actors.New(actors.Options{Dialer: fakebroker.New(), Pools: []actors.Pool{pool}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := New(system, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	c, err := s.configuration()
	if err != nil {
		t.Fatal(err)
	}
	file, err := config.Parse(bytes.NewReader(c.Text), c.File, c.Environment)
	if err != nil {
		t.Fatal(err)
	}
	return file
}
