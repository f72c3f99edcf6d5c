package redisstore_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/magne-actors/magne-actors/internal/test/deduptest"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/dedup"
	"github.com/magne-actors/magne-actors/task/dedup/redisstore"
)

func TestStore(t *testing.T) {
	server := miniredis.RunT(t)
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	deduptest.Run(t, redisstore.New(client, redisstore.Options{}), server.FastForward)
}

func TestAFinishedKeyExpires(t *testing.T) {
	server := miniredis.RunT(t)
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	s := redisstore.New(client, redisstore.Options{Keep: time.Hour})
	_, token, err := s.Begin(t.Context(), "k", time.Second)
	if err == nil {
		err = s.Done(t.Context(), "k", token)
	}
	if err != nil {
		t.Fatal(err)
	}
	server.FastForward(2 * time.Hour)
	if state, _, err := s.Begin(t.Context(), "k", time.Second); err != nil || state.String() != "fresh" {
		t.Errorf("%v, %v, want fresh", state, err)
	}
}

// docs/reference/idempotency.md shows how this test adds the middleware.
func TestTwoInstancesRunAJobOnce(t *testing.T) {
	address := miniredis.RunT(t).Addr()
	runs := 0
	for range 2 {
		mux := task.NewMux()
		client := redis.NewClient(&redis.Options{Addr: address})
		store := redisstore.New(client, redisstore.Options{})
		mux.Use(dedup.New(store, dedup.Options{Lease: time.Minute}))
		mux.Handle("charge", task.HandlerFunc(func(context.Context, *task.Message) error {
			runs++
			return nil
		}))
		err := mux.Run(t.Context(), &task.Message{ID: "order-17", Name: "charge", Queue: "payments"})
		if err := errors.Join(err, client.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if runs != 1 {
		t.Errorf("got %d runs, want 1", runs)
	}
}

func Example() {
	server, err := miniredis.Run()
	if err != nil {
		panic(err)
	}
	defer server.Close()
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()

	store := redisstore.New(client, redisstore.Options{})
	for range 2 {
		state, _, err := store.Begin(context.Background(), "order-17", time.Minute)
		fmt.Println(state, err)
	}
	// Output:
	// fresh <nil>
	// running <nil>
}
