package redisstore_test

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/magne-actors/magne-actors/task/dedup/redisstore"
)

func Example() {
	client := redis.NewClient(&redis.Options{Addr: "localhost:6379"})
	defer client.Close()
	store := redisstore.New(client, redisstore.Options{})
	for range 2 {
		state, _, err := store.Begin(context.Background(), "order-17", time.Minute)
		fmt.Println(state, err) // fresh the first time, then running
	}
}
