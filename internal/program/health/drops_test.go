package health

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
)

// dropScene is one pool with a backlog, whose dead-letter queue is probed every 10 s.
type dropScene struct {
	Drops
	queue   broker.Queue
	stats   actors.PoolStats
	now     time.Time
	deaths  []Death
	readErr error
	reads   int
}

func newDropScene() *dropScene {
	s := &dropScene{
		queue: broker.Queue{Name: "work", Dead: &broker.Queue{Name: "dead"}}, now: time.Unix(1_000_000, 0),
		stats: actors.PoolStats{Pool: "p", Queue: "work", DeadQueue: "dead", Consuming: true, Paused: true},
	}
	s.QueueOf = func(string) (broker.Queue, bool) { return s.queue, true }
	s.Read = func(string) ([]Death, error) {
		s.reads++
		return s.deaths, s.readErr
	}
	return s
}

// probe reports that the pool has added dead letters, and that their queue now has a length.
func (s *dropScene) probe(added int64, length int) {
	s.now = s.now.Add(10 * time.Second)
	s.stats.NetDeadLetters += added
	pools := []actors.PoolStats{s.stats}
	s.Observe(pools, pools, &Answer{At: s.now, Queues: map[string]Queue{"dead": {Ready: length}}})
}

// brokerMoves has the broker put one job into the empty dead-letter queue.
func (s *dropScene) brokerMoves(reason string, ownTTL bool) {
	s.probe(0, 0)
	s.deaths = []Death{{Queue: "work", Reason: reason, OwnTTL: ownTTL, Time: s.now}}
	s.probe(0, 1)
}

func (s *dropScene) repeat(n int, added int64, length int) {
	for range n {
		s.probe(added, length)
	}
}

func TestDrops(t *testing.T) {
	const jobs = "jobs_dropped"
	const letters = "dead_letters_dropped"
	for _, c := range []struct {
		name, want string
		reads      int
		play       func(s *dropScene)
	}{
		{"a policy expires a job", jobs, 1, func(s *dropScene) { s.brokerMoves("expired", false) }},
		{"a policy limits the queue's length", jobs, 1, func(s *dropScene) { s.brokerMoves("maxlen", false) }},
		{"a job reaches the delivery limit", jobs, 1, func(s *dropScene) { s.brokerMoves("delivery_limit", false) }},
		{"the warning outlasts the dead letters", jobs, 1, func(s *dropScene) { s.brokerMoves("expired", false); s.repeat(59, 0, 0) }},
		{"the warning ends after ten minutes", "", 1, func(s *dropScene) { s.brokerMoves("expired", false); s.repeat(60, 0, 1) }},
		{"a job has its own expiration", "", 1, func(s *dropScene) { s.brokerMoves("expired", true) }},
		{"a job is rejected", "", 1, func(s *dropScene) { s.brokerMoves("rejected", false) }},
		{"the queue has its own TTL", "", 1, func(s *dropScene) {
			s.queue.Args = map[string]any{"x-message-ttl": 1000}
			s.brokerMoves("expired", false)
		}},
		{"the queue has its own length limit", "", 1, func(s *dropScene) {
			s.queue.Args = map[string]any{"x-max-length": 10}
			s.brokerMoves("maxlen", false)
		}},
		{"the queue's arguments are unknown", "", 1, func(s *dropScene) {
			s.queue.Declare = broker.DeclarePassive
			s.brokerMoves("expired", false)
		}},
		{"a failed read is repeated", jobs, 2, func(s *dropScene) {
			s.readErr = errors.New("no connection is left")
			s.brokerMoves("expired", false)
			s.readErr = nil
			s.repeat(10, 0, 1)
		}},
		{"another instance keeps adding dead letters to old expired jobs", "", 1, func(s *dropScene) {
			s.deaths = []Death{{Queue: "work", Reason: "expired", Time: s.now.Add(-time.Hour)}}
			for length := range 60 {
				s.probe(0, 100+length)
			}
		}},
		{"the queue is not read while no job waits", "", 0, func(s *dropScene) {
			s.stats.Paused = false
			s.probe(0, 0)
			s.probe(0, 5)
		}},
		{"the pool's own dead letters", "", 0, func(s *dropScene) { s.probe(0, 3); s.probe(30, 33) }},

		{"30 dead letters leave 10", letters, 0, func(s *dropScene) { s.probe(0, 0); s.probe(30, 10) }},
		{"a full queue gets one now and then", letters, 0, func(s *dropScene) {
			for range 4 {
				s.probe(1, 10)
				s.probe(0, 10)
			}
		}},
		{"the dead-letter queue has its own limit", "", 0, func(s *dropScene) {
			s.queue.Dead.Args = map[string]any{"x-max-length": 10}
			s.repeat(5, 30, 10)
		}},
		{"purges", "", 0, func(s *dropScene) { s.probe(0, 500); s.probe(30, 3); s.repeat(5, 30, 0) }},
		{"replayed jobs fail again", "", 0, func(s *dropScene) { s.repeat(5, 0, 30) }},
		{"an operator drops a few now and then", "", 0, func(s *dropScene) {
			for i := range 5 {
				s.probe(5, 7*i+2)
				s.probe(5, 7*i+7)
			}
		}},
	} {
		s := newDropScene()
		c.play(s)
		var got, want []string
		for _, w := range s.Warnings(s.now) {
			got = append(got, w.Kind)
		}
		if c.want != "" {
			want = []string{c.want}
		}
		if !slices.Equal(got, want) || s.reads != c.reads {
			t.Errorf("%s: got the warnings %v after %d reads, want %v after %d", c.name, got, s.reads, want, c.reads)
		}
	}
}
