// Command peers runs asynq and River for `go run ./bench compare`, which builds and starts it. It is
// a separate module so that the main module does not depend on them.
//
//	peers asynq|river work CONCURRENCY
//	peers asynq|river feed
//	peers asynq|river remove
//
// work runs tasks until it is killed. feed creates the queue and reads batches of jobs from stdin, as
// ../feed.go describes. remove deletes the queue. The environment variables BENCH_URL, BENCH_QUEUE and
// BENCH_TALLY name the server, the queue and the file of completion times.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// peer is a task queue.
type peer interface {
	create(ctx context.Context) error
	send(ctx context.Context, tasks []taskArgs) error
	sendOne(ctx context.Context, task taskArgs) error
	remove(ctx context.Context) error
	work(ctx context.Context, concurrency int, do func(taskArgs)) error
}

// taskArgs holds the arguments of the benchmark task.
type taskArgs struct {
	Index   int
	Seconds float64
	Text    string
}

// batch describes consecutive jobs, one for each sleep time in Seconds.
type batch struct {
	First   int
	Seconds []float64
	Text    string
	Timed   string
}

var errUsage = errors.New("usage: peers asynq|river feed|remove|work CONCURRENCY")

func main() {
	exitOn(run(context.Background(), os.Args[1:]))
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	open := map[string]func(ctx context.Context, url, queue string) (peer, error){"asynq": openAsynq, "river": openRiver}
	if len(args) < 2 || open[args[0]] == nil {
		return errUsage
	}
	p, err := open[args[0]](ctx, os.Getenv("BENCH_URL"), os.Getenv("BENCH_QUEUE"))
	if err != nil {
		return err
	}
	switch args[1] {
	case "feed":
		return feed(ctx, p)
	case "remove":
		return p.remove(ctx)
	}
	concurrency, err := strconv.Atoi(args[len(args)-1])
	if err != nil || args[1] != "work" {
		return errUsage
	}
	tally, err := mapTally()
	if err != nil {
		return err
	}
	return p.work(ctx, concurrency, func(c taskArgs) {
		if c.Seconds > 0 {
			<-time.After(time.Duration(c.Seconds * float64(time.Second)))
		}
		binary.NativeEndian.PutUint64(tally[8*c.Index:], uint64(time.Now().UnixNano()))
	})
}

func feed(ctx context.Context, p peer) error {
	if err := p.create(ctx); err != nil {
		return err
	}
	for in := json.NewDecoder(os.Stdin); ; {
		var b batch
		if err := in.Decode(&b); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if b.Timed != "" {
			exitOn(timeEach(ctx, p, b.tasks()))
			continue
		}
		// Goroutines: one for each batch, until the server has accepted it.
		go func() {
			exitOn(p.send(ctx, b.tasks()))
			fmt.Println("accepted")
		}()
	}
}

// sendEach sends one job in each call.
func sendEach(ctx context.Context, p peer, tasks []taskArgs) error {
	var senders errgroup.Group
	senders.SetLimit(16) // each enqueue is a round trip, so run several concurrently
	for _, c := range tasks {
		senders.Go(func() error { return p.sendOne(ctx, c) })
	}
	return senders.Wait()
}

// timeEach sends one job after another, and prints the milliseconds that each took.
func timeEach(ctx context.Context, p peer, tasks []taskArgs) error {
	times := make([]float64, len(tasks))
	for i, c := range tasks {
		began := time.Now()
		if err := p.sendOne(ctx, c); err != nil {
			return err
		}
		times[i] = 1000 * time.Since(began).Seconds()
	}
	return json.NewEncoder(os.Stdout).Encode(times)
}

func (b batch) tasks() []taskArgs {
	tasks := make([]taskArgs, len(b.Seconds))
	for i, seconds := range b.Seconds {
		tasks[i] = taskArgs{b.First + i, seconds, b.Text}
	}
	return tasks
}

// mapTally memory-maps the file in which each task records its completion time (see ../internal/tally).
func mapTally() ([]byte, error) {
	f, err := os.OpenFile(os.Getenv("BENCH_TALLY"), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	return syscall.Mmap(int(f.Fd()), 0, int(size), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
}
