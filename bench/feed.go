package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/builtin"
)

// feed sends jobs to a queue that was created for one run of a target.
type feed interface {
	// send blocks until the server has accepted the batch. began is when sending started, in Unix
	// nanoseconds.
	send(ctx context.Context, b batch) (began int64, err error)
	remove(ctx context.Context) error
}

// batch describes consecutive jobs, one for each sleep time in Seconds.
type batch struct {
	First   int // index of the first job
	Seconds []float64
	Text    string
}

// batch returns n jobs, which are identical for every target. The text is random so that PostgreSQL
// cannot compress it.
func (w workload) batch(first, n int) batch {
	text, r := make([]byte, w.bytes), rand.New(rand.NewPCG(3, 4))
	for i := range text {
		text[i] = 'a' + byte(r.IntN(26))
	}
	b := batch{first, make([]float64, n), string(text)}
	if w.sleeps() {
		for i, u := range draws(n) {
			b.Seconds[i] = builtin.LatencyDuration(u).Seconds()
		}
	}
	return b
}

func (v *environment) feed(ctx context.Context, c *target, queue string, env []string) (feed, error) {
	if c.store.module != "" {
		cmd, err := v.command(ctx, "peers "+c.Name+" send", env)
		if err != nil {
			return nil, err
		}
		return startPeerFeed(cmd)
	}
	q, r := c.store.queue(queue), v.servers[c.store.server].fixture
	if err := r.declare(q); err != nil {
		return nil, err
	}
	s, err := amqp.Dialer{URL: r.url}.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return &rabbitFeed{r, s, q, c.store.codec}, nil
}

type rabbitFeed struct {
	fixture *fixture
	session broker.Session
	queue   broker.Queue
	codec   task.Codec
}

func (f *rabbitFeed) send(ctx context.Context, b batch) (int64, error) {
	sc := &scenario{codec: f.codec, message: func(i int) *task.Message {
		return &task.Message{Name: "chore", Queue: f.queue.Name, Args: fmt.Appendf(nil, `[%d,%v,"%s"]`, b.First+i, b.Seconds[i], b.Text)}
	}}
	began := time.Now().UnixNano()
	return began, publish(ctx, f.session, sc, f.queue, len(b.Seconds), func(int64) {})
}

func (f *rabbitFeed) remove(ctx context.Context) error {
	err := f.fixture.finish(f.queue)
	if errors.Is(err, errLeft) {
		err = nil // expected: the worker is killed before it sends its last acks
	}
	_, delayed := f.fixture.remove(f.queue.Name + ".DQ") // the delay queue that Dramatiq creates
	return errors.Join(err, delayed, f.session.Close(ctx))
}

// peerFeed sends jobs to asynq or River through a `peers NAME send` child process.
type peerFeed struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

func startPeerFeed(cmd *exec.Cmd) (feed, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return &peerFeed{cmd, in, bufio.NewReader(out)}, nil
}

func (f *peerFeed) send(_ context.Context, b batch) (began int64, err error) {
	if err = json.NewEncoder(f.in).Encode(b); err == nil {
		_, err = fmt.Fscanln(f.out, &began)
	}
	return began, err
}

func (f *peerFeed) remove(context.Context) error { return errors.Join(f.in.Close(), f.cmd.Wait()) }
