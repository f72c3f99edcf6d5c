package rabbit43

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestMain(m *testing.M) { os.Exit(instance.Main(m)) }

// usesProgram saves `make race` from compiling the whole program with the race detector.
func usesProgram(t *testing.T) {
	t.Helper()
	if instance.Race {
		t.Skip("`make test-all` runs it")
	}
	instance.Program(t)
	t.Parallel()
}

const deadQueue = amqp.DeadExchange + ".work"

// startWithDeadLetters returns a broker that has dead-lettered n messages at the delivery limit of a pool's
// queue, and their bodies.
func startWithDeadLetters(t *testing.T, n int) (p *peer, bodies []string) {
	t.Helper()
	p = start(t, true)
	for i := range n {
		bodies = append(bodies, fmt.Sprintf("%03d%s", i, strings.Repeat(".", 200)))
	}
	p.put("work", bodies...)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queues[deadQueue] = &queue{name: deadQueue, limit: broker.DefaultDeliveryLimit}
	work := p.queues["work"]
	work.limit = 100
	work.deadLetters = p.queues[deadQueue]
	for len(work.ready) > 0 {
		m := work.ready[0]
		work.ready = work.ready[1:]
		work.back(m, true)
	}
	return p, bodies
}

// bodiesIn waits until all clients are gone, and returns the distinct bodies in these queues, sorted.
func (p *peer) bodiesIn(queues ...string) (bodies []string) {
	p.t.Helper()
	p.until("all clients are gone", func() bool { return len(p.conns) == 0 })
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range queues {
		for _, m := range p.queues[name].ready {
			bodies = append(bodies, m.body)
		}
	}
	slices.Sort(bodies)
	return slices.Compact(bodies)
}

func (p *peer) stillHas(want []string) {
	p.t.Helper()
	if got := p.bodiesIn(deadQueue, "work"); !slices.Equal(got, want) {
		p.t.Errorf("got %d messages, want %d: %s", len(got), len(want), cmp.Diff(want, got))
	}
}

func (p *peer) setOnGet(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onGet = f
}

// cutConnections ends all connections, as a broker does with those of a suspended process.
func (p *peer) cutConnections() {
	p.mu.Lock()
	for c := range p.conns {
		c.nc.Close()
	}
	p.mu.Unlock()
	p.until("all clients are gone", func() bool { return len(p.conns) == 0 })
}

func TestReadingInPlaceWarnsBeforeItDeletesDeadLetters(t *testing.T) {
	usesProgram(t)
	for _, command := range []string{"dlq groups work", "queue peek -n 30 " + deadQueue} {
		p, _ := startWithDeadLetters(t, 30)
		r := instance.Command(t, nil, strings.Fields(command+" --in-place --url "+p.dialer().URL)...).Want(t, 0)
		instance.Contains(t, r.Stderr, "each read counts towards the queue's delivery limit")
		p.stillHas(nil)
	}
}

func TestAQueueWithOurLimitKeepsDeadLettersWithoutCopies(t *testing.T) {
	p, bodies := startWithDeadLetters(t, 30)
	p.mu.Lock()
	p.queues[deadQueue].limit = amqp.DeadLetterLimit
	p.mu.Unlock()
	err := messages.Open(t.Context(), messages.Options{Dialer: p.dialer()}, func(c *messages.Client) error {
		_, err := c.Drop(t.Context(), deadQueue, &dlq.Filter{All: true}, messages.DropOptions{Confirm: func(int, int) error {
			p.cutConnections()
			return context.Canceled
		}})
		return err
	})
	if err == nil {
		t.Error("got no error")
	}
	p.stillHas(bodies)
}

// The signal arrives while the broker hands out the first dead letter.
func TestASignalDeletesNoDeadLetter(t *testing.T) {
	usesProgram(t)
	signalled := func(command string, signal syscall.Signal) {
		t.Run(command+"/"+signal.String(), func(t *testing.T) {
			p, bodies := startWithDeadLetters(t, 30)
			started := make(chan *instance.Process, 1)
			p.setOnGet(sync.OnceFunc(func() { _ = (<-started).Cmd.Process.Signal(signal) }))
			process := instance.Spawn(t, t.TempDir(), nil, nil, strings.Fields(command+" --url "+p.dialer().URL)...)
			started <- process
			if code := process.Wait(); code != 0 && code != 1 { // the command may finish before it sees the signal
				t.Errorf("got exit status %d, want 0 or 1", code)
			}
			p.stillHas(bodies)
		})
	}
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		signalled("dlq groups work", signal)
		signalled("queue peek -n 30 "+deadQueue, signal)
	}
	for _, command := range []string{"list work", "show work", "export work -", "edit work 29", "drop work --all --dry-run", "replay work --all --dry-run"} {
		signalled("dlq "+command, syscall.SIGHUP)
	}
}

func TestAFurtherQuitEndsACommandThatIsBlockedOnItsOutput(t *testing.T) {
	usesProgram(t)
	p, _ := startWithDeadLetters(t, 1000)
	cmd := instance.Prepare(t.TempDir(), instance.Program(t), "dlq", "export", "work", "-", "--url", p.dialer().URL)
	output, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	if _, err := output.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	testenv.Eventually(t, "the command has ended", func() bool {
		_ = cmd.Process.Signal(syscall.SIGQUIT)
		return len(ended) > 0
	})
}

// The rate makes the command print a line of progress while it holds a dead letter.
func TestAClosedPipeEndsNoCommandThatHoldsDeadLetters(t *testing.T) {
	usesProgram(t)
	p, bodies := startWithDeadLetters(t, 3)
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	reader.Close()
	defer writer.Close()
	cmd := instance.Prepare(t.TempDir(), instance.Program(t), "dlq", "replay", "work", "--all", "--rate", "25/m", "--url", p.dialer().URL)
	cmd.Stderr = writer
	_ = cmd.Run() // the queue shows the result
	if got := p.bodiesIn("work"); !slices.Equal(got, bodies) {
		t.Errorf("got %d replayed messages, want %d", len(got), len(bodies))
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestAConnectionThatIsLostWhileACommandWaitsDeletesNoDeadLetter(t *testing.T) {
	all := &dlq.Filter{All: true}
	for name, operation := range map[string]func(*peer, *messages.Client) error{
		"for a confirmation": func(p *peer, c *messages.Client) error {
			_, err := c.Drop(t.Context(), deadQueue, all, messages.DropOptions{Confirm: func(int, int) error {
				p.cutConnections()
				return context.Canceled
			}})
			return err
		},
		"for the reader of an export": func(p *peer, c *messages.Client) error {
			_, err := c.Export(t.Context(), deadQueue, all, writerFunc(func([]byte) (int, error) {
				p.cutConnections()
				return 0, context.Canceled
			}))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			p, bodies := startWithDeadLetters(t, 30)
			if err := messages.Open(t.Context(), messages.Options{Dialer: p.dialer()}, func(c *messages.Client) error { return operation(p, c) }); err == nil {
				t.Error("got no error")
			}
			p.stillHas(bodies)
		})
	}
}

// An ordinary read keeps the order of a queue only if the rest seems small, judging by the messages read.
func TestALimitSelectsTheOldestDeadLetterOfALargeQueue(t *testing.T) {
	p, bodies := startWithDeadLetters(t, 300)
	p.mu.Lock()
	p.queues[deadQueue].ready[0].body += strings.Repeat(".", 1<<20)
	p.mu.Unlock()
	var out strings.Builder
	err := messages.Open(t.Context(), messages.Options{Dialer: p.dialer(), Limit: 1}, func(c *messages.Client) error {
		_, err := c.Export(t.Context(), deadQueue, &dlq.Filter{All: true}, &out)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), bodies[0]) {
		t.Errorf("got %.300s, want the first dead letter", &out)
	}
}

func TestKillingASlowReplayDeletesNoDeadLetter(t *testing.T) {
	usesProgram(t)
	p, bodies := startWithDeadLetters(t, 30)
	process := instance.Spawn(t, t.TempDir(), nil, nil, "dlq", "replay", "work", "--all", "--rate", "1/h", "--url", p.dialer().URL)
	p.until("one message is replayed and the next one is held", func() bool {
		return len(p.queues["work"].ready) == 1 && len(p.queues[deadQueue].ready) == len(bodies)-2
	})
	process.Kill()
	p.stillHas(bodies)
}

func TestAConfirmedDropDeletesOnlyWhatItHasCounted(t *testing.T) {
	p, bodies := startWithDeadLetters(t, 30)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	err := messages.Open(ctx, messages.Options{Dialer: p.dialer()}, func(c *messages.Client) error {
		_, err := c.Drop(ctx, deadQueue, &dlq.Filter{IDs: bodies[:2]}, messages.DropOptions{Confirm: func(matched, ready int) error {
			if matched != 2 || ready != 30 {
				t.Errorf("got a question about %d of %d, want 2 of 30", matched, ready)
			}
			return nil
		}})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	p.stillHas(bodies[2:])
}
