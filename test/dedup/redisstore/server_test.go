package redisstore_test

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/magne-actors/magne-actors/internal/test/deduptest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task/dedup"
	"github.com/magne-actors/magne-actors/task/dedup/redisstore"
)

// openRedis connects to a real Redis, and returns a random prefix for keys that are removed
// when t ends.
func openRedis(t *testing.T) (*redis.Client, string) {
	t.Helper()
	o, err := redis.ParseURL(testenv.Redis(t))
	if err != nil {
		t.Fatal("MAGNE_TEST_REDIS is not a Redis URL") // err may contain the password
	}
	client, prefix := redis.NewClient(o), "magne-test-"+rand.Text()+":"
	t.Cleanup(func() {
		all, err := client.Keys(context.Background(), prefix+"*").Result()
		if err == nil && len(all) > 0 {
			_ = client.Del(context.Background(), all...).Err()
		}
		_ = client.Close()
	})
	return client, prefix
}

// TestRedis passes what miniredis passes, with the server's own clock and scripts.
func TestRedis(t *testing.T) {
	client, prefix := openRedis(t)
	s := redisstore.New(client, redisstore.Options{Prefix: prefix})
	deduptest.Run(t, s, func(d time.Duration) { <-time.After(d) })
}

// TestRedisWithoutItsScripts: a server that was restarted has none of them, and a key
// may be any bytes.
func TestRedisWithoutItsScripts(t *testing.T) {
	client, prefix := openRedis(t)
	s := redisstore.New(client, redisstore.Options{Prefix: prefix, Keep: time.Hour})
	for _, key := range []string{"one", "\xff\x00 \r\n"} {
		if err := client.ScriptFlush(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
		state, token, err := s.Begin(t.Context(), key, time.Minute)
		if err != nil || state != dedup.Fresh {
			t.Fatalf("%v, %v, want fresh", state, err)
		}
		if err := s.Renew(t.Context(), key, token, time.Minute); err != nil {
			t.Error(err)
		}
		if err := s.Done(t.Context(), key, token); err != nil {
			t.Error(err)
		}
		if ttl, err := client.PTTL(t.Context(), prefix+"k:"+key).Result(); err != nil || ttl <= time.Minute || ttl > time.Hour {
			t.Errorf("it is remembered for %v, %v, want an hour", ttl, err)
		}
	}
}
