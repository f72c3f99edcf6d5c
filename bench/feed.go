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

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/bench/internal/report"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/builtin"
	"github.com/magne-actors/magne-actors/task"
)

// feed sends jobs to the queue of one run.
type feed interface {
	// send starts sending the batch. It waits only if too much is unconfirmed already.
	send(ctx context.Context, b batch) error
	// flush blocks until the server has accepted all batches.
	flush(ctx context.Context) error
	close(ctx context.Context) error
}

// batch describes consecutive jobs, one for each sleep time in Seconds.
type batch struct {
	First   int // index of the first job
	Seconds []float64
	Text    string
	// Timed is empty, or the name of a timed workload. A childFeed then performs that operation for one
	// job after another, and its line is a JSON list of the milliseconds that each took.
	Timed string

	nested []byte // if not nil, this JSON replaces Text; only amqpFeed supports it
}

// batch returns n jobs, which are identical for every target. The text is random so that PostgreSQL
// cannot compress it.
func (w workload) batch(first, n int) batch {
	text := make([]byte, w.bytes)
	r := rand.New(rand.NewPCG(3, 4))
	for i := range text {
		text[i] = 'a' + byte(r.IntN(26))
	}
	b := batch{First: first, Seconds: make([]float64, n), Text: string(text)}
	if w.name == report.Nested {
		b.nested = nestedJSON(w.bytes)
	}
	if w.sleeps() {
		b.Seconds = sleepSeconds(n)
	}
	if w.waitsForIO() {
		for i := range b.Seconds {
			b.Seconds[i] = ioWait(first + i).Seconds()
		}
	}
	return b
}

// ioWait returns how long a job of the workloads IO and IODefault waits. Any 46 consecutive jobs have
// each whole number from 5 to 50 ms once, so that short and long runs have nearly the same mean.
func ioWait(index int) time.Duration { return time.Duration(5+index*17%46) * time.Millisecond }

// nestedJSON returns a list of orders with about that many bytes. It has objects, lists, numbers and
// short strings, some of them with escapes.
func nestedJSON(size int) []byte {
	list := []byte("[")
	for i := 0; len(list) < size; i++ {
		list = fmt.Appendf(list, `{"id":%d,"customer":{"name":"Zo\u00eb \"%[1]d\"","email":"user%[1]d@example.com","active":true},`+
			`"items":[{"sku":"A-%[1]d","count":2,"price":19.99},{"sku":"B-%[1]d","count":1,"price":5.5}],"tags":["new","gift"],"note":null},`, 10_000+i)
	}
	return append(list[:len(list)-1], ']')
}

// sleepSeconds returns how long each of n tasks sleeps. The sequence is the same in every run.
func sleepSeconds(n int) []float64 {
	r := rand.New(rand.NewPCG(1, 2))
	seconds := make([]float64, n)
	for i := range seconds {
		seconds[i] = builtin.LatencyDuration(r.Float64()).Seconds()
	}
	return seconds
}

// amqpFeed publishes jobs from the benchmark's own process.
type amqpFeed struct {
	*publisher

	ids bool // see store.ids
}

func (f amqpFeed) send(ctx context.Context, b batch) error {
	last := b.nested
	if last == nil {
		last = []byte(`"` + b.Text + `"`)
	}
	for i, seconds := range b.Seconds {
		m := &task.Message{Name: "chore", Queue: f.queue.Name, Args: fmt.Appendf(nil, `[%d,%v,%s]`, b.First+i, seconds, last)}
		if f.ids {
			m.ID = uuid.NewString()
		}
		if err := f.publish(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// removeQueue deletes the queue of a run and the queues that belong to it.
func (r *fixture) removeQueue(q broker.Queue) error {
	err := r.finish(q)
	if errors.Is(err, errLeft) {
		err = nil // expected: the worker is killed before it sends its last acks
	}
	_, delayed := r.remove(q.Name + ".DQ") // the delay queue that Dramatiq creates
	return errors.Join(err, delayed)
}

// childFeed sends jobs through a child process that uses the target's own client library. The child
// reads one batch as JSON from each line of stdin, sends the batches concurrently, and prints a line
// whenever the server has accepted one. It exits at the end of stdin.
type childFeed struct {
	cmd     *exec.Cmd
	in      io.WriteCloser
	out     *bufio.Reader
	pending int    // batches whose line has not been read
	last    []byte // the line that was read last
}

// maxPending limits the batches in a childFeed. If the server is slow, the Latency workload therefore
// sends larger batches, instead of piling up small transactions.
const maxPending = 4

func startChildFeed(cmd *exec.Cmd) (*childFeed, error) {
	f, err := newChildFeed(cmd)
	if err != nil {
		return nil, err
	}
	cmd.Stderr = os.Stderr
	return f, cmd.Start()
}

// newChildFeed connects to the stdin and stdout of a command that has not been started.
func newChildFeed(cmd *exec.Cmd) (*childFeed, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &childFeed{cmd: cmd, in: in, out: bufio.NewReader(out)}, nil
}

func (f *childFeed) send(ctx context.Context, b batch) error {
	defer context.AfterFunc(ctx, f.kill)()
	f.pending++
	if err := json.NewEncoder(f.in).Encode(b); err != nil {
		return err
	}
	return f.await(maxPending - 1)
}

func (f *childFeed) flush(ctx context.Context) error {
	if f.pending == 0 { // the process of a workerFeed may not exist yet
		return nil
	}
	defer context.AfterFunc(ctx, f.kill)()
	return f.await(0)
}

// timeEach sends a batch with Timed set, and returns the milliseconds for each job.
func (f *childFeed) timeEach(ctx context.Context, b batch) (times []float64, err error) {
	if err := errors.Join(f.send(ctx, b), f.flush(ctx)); err != nil {
		return nil, err
	}
	err = json.Unmarshal(f.last, &times)
	return times, err
}

// processes returns the child and its descendants.
func (f *childFeed) processes() processGroup { return processGroup{{Cmd: f.cmd}} }

// await blocks until at most n batches are pending.
func (f *childFeed) await(n int) (err error) {
	for ; f.pending > n && err == nil; f.pending-- {
		f.last, err = f.out.ReadBytes('\n')
	}
	return err
}

// kill interrupts a blocked read or write.
func (f *childFeed) kill() { f.processes().sendKill() }

func (f *childFeed) close(context.Context) error { return errors.Join(f.in.Close(), f.cmd.Wait()) }

// workerFeed is a childFeed whose process is the worker, which keeps running after the end of stdin.
type workerFeed struct{ *childFeed }

func (f workerFeed) close(context.Context) error { return f.in.Close() }
