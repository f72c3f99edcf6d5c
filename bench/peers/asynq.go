package main

import (
	"context"
	"encoding/json"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
)

type asynqPeer struct {
	redis  *redis.Client
	client *asynq.Client
	queue  string
}

func openAsynq(_ context.Context, url, queue string) (peer, error) {
	o, err := redis.ParseURL(url)
	if err != nil {
		return nil, err
	}
	o.PoolSize = 128 // a connection for each concurrent send or job, so that they can share an fsync
	r := redis.NewClient(o)
	return asynqPeer{r, asynq.NewClientFromRedisClient(r), queue}, nil
}

func (p asynqPeer) create(ctx context.Context) error { return p.redis.Ping(ctx).Err() }

func (p asynqPeer) send(ctx context.Context, tasks []taskArgs) error {
	return sendEach(ctx, p, tasks)
}

func (p asynqPeer) sendOne(ctx context.Context, c taskArgs) error {
	payload, err := json.Marshal(c)
	if err == nil {
		_, err = p.client.EnqueueContext(ctx, asynq.NewTask(c.Kind(), payload), asynq.Queue(p.queue))
	}
	return err
}

// remove deletes the queue's Redis keys directly, because asynq refuses to delete a queue while a
// killed worker still holds tasks.
func (p asynqPeer) remove(ctx context.Context) error {
	keys, err := p.redis.Keys(ctx, "asynq:{"+p.queue+"}:*").Result()
	if err != nil || len(keys) == 0 {
		return err
	}
	return p.redis.Del(ctx, keys...).Err()
}

// asynqServers share the concurrency. A server fetches one job at a time, so a single one waits for an fsync of
// Redis for each job.
const asynqServers = 10

func (p asynqPeer) work(_ context.Context, concurrency int, do func(taskArgs)) error {
	ended := make(chan error, asynqServers)
	for range asynqServers {
		// Goroutines: each runs until the program is killed.
		go func() { ended <- p.serve((concurrency+asynqServers-1)/asynqServers, do) }()
	}
	return <-ended
}

func (p asynqPeer) serve(concurrency int, do func(taskArgs)) error {
	server := asynq.NewServerFromRedisClient(p.redis, asynq.Config{
		Concurrency: concurrency, Queues: map[string]int{p.queue: 1}, LogLevel: asynq.WarnLevel,
		TaskCheckInterval: 10 * time.Millisecond,
	})
	return server.Run(asynq.HandlerFunc(func(_ context.Context, t *asynq.Task) error {
		var c taskArgs
		if err := json.Unmarshal(t.Payload(), &c); err != nil {
			return err
		}
		do(c)
		return nil
	}))
}
