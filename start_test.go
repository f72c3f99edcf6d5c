package magne_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func ignore[A any](context.Context, A) error { return nil }

func quiet(t *testing.T) *slog.Logger { return slog.New(slog.NewTextHandler(t.Output(), nil)) }

// serve opens a broker to which others connect.
func serve(t *testing.T) (url string, b *embedded.Broker) {
	t.Helper()
	b, err := embedded.Open(embedded.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- b.Serve(context.WithoutCancel(t.Context()), l) }()
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		<-ended
	})
	return "amqp://guest:guest@" + l.Addr().String() + "/", b
}

// TestStarts: what is sent right after each of 100 starts is run.
func TestStarts(t *testing.T) {
	for range 100 {
		synctest.Test(t, func(t *testing.T) {
			var runs atomic.Int64
			m := magnetest.Start(t, resize.Do(func(context.Context, Resize) error {
				runs.Add(1)
				return nil
			}))
			for range 10 {
				if _, err := resize.Send(t.Context(), m, Resize{}); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Wait()
			if runs.Load() != 10 {
				t.Fatalf("%d jobs were run, want 10", runs.Load())
			}
		})
	}
}

// TestSenderFirst: a process that only sends comes up before anybody runs its jobs.
func TestSenderFirst(t *testing.T) {
	url, _ := serve(t)
	web, err := magne.Start(t.Context(), magne.Options{URL: url, Logger: quiet(t)}, resize)
	if err != nil {
		t.Fatal(err)
	}
	id, err := resize.Send(t.Context(), web, Resize{Path: "a.png"}, magne.Header("tenant", "acme"))
	if err != nil || web.System() != nil {
		t.Fatal(err)
	}
	if err := web.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	<-web.Done()
	got := make(chan *task.Message, 1)
	worker, err := magne.Start(t.Context(), magne.Options{URL: url, Logger: quiet(t)}, resize.Do(func(ctx context.Context, _ Resize) error {
		got <- task.Current(ctx)
		return nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	if m := <-got; m.ID != id || m.Attempt != 1 || m.Headers["tenant"] != "acme" {
		t.Errorf("got %+v, want the id %s", m, id)
	}
	if err := worker.Stop(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestMistakes: each is told, and all at once.
func TestMistakes(t *testing.T) {
	other := magne.Job[int]{Name: "other"}
	for name, c := range map[string]struct {
		o     magne.Options
		roles []magne.Role
		want  string
	}{
		"nothing":        {want: "there is no job"},
		"only sends":     {roles: []magne.Role{other}, want: "Options.URL is missing"},
		"no name":        {roles: []magne.Role{magne.Job[int]{}.Do(ignore)}, want: `job "": want a task name`},
		"name":           {roles: []magne.Role{magne.Job[int]{Name: "send mail"}.Do(ignore)}, want: `job "send mail": want a task name of letters`},
		"twice":          {roles: []magne.Role{other.Do(ignore), other.Do(ignore)}, want: `two functions for the job "other"`},
		"two brokers":    {o: magne.Options{URL: "amqp://x", Dir: "y"}, roles: []magne.Role{other}, want: "Options.Dir is for"},
		"nowhere":        {roles: []magne.Role{other.Do(ignore)}, want: "jobs would be lost when the process ends"},
		"two places":     {o: magne.Options{Dir: t.TempDir(), InMemory: true}, roles: []magne.Role{other.Do(ignore)}, want: "cannot be combined"},
		"negative":       {o: magne.Options{Concurrency: -1, Timeout: -1}, roles: []magne.Role{other.Do(ignore)}, want: "Options.Concurrency is -1, and must be positive\nOptions.Timeout"},
		"no url":         {o: magne.Options{URL: "localhost"}, roles: []magne.Role{other}, want: "URL"},
		"no url to run":  {o: magne.Options{URL: "localhost"}, roles: []magne.Role{other.Do(ignore)}, want: "URL"},
		"name of a node": {o: magne.Options{InMemory: true}, roles: []magne.Role{magne.Job[int]{Name: "root"}.Do(ignore)}, want: `the name "root" is taken`},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
			defer cancel()
			c.o.Logger = quiet(t)
			m, err := magne.Start(ctx, c.o, c.roles...)
			if m != nil || err == nil || !strings.Contains(err.Error(), c.want) || !strings.HasPrefix(err.Error(), "magne: ") {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

// TestCannotStart: Start says why it cannot, at once if waiting does not help.
func TestCannotStart(t *testing.T) {
	url, b := serve(t)
	s, err := amqp.Local(b.Dial).Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Declare(t.Context(), broker.Queue{Name: "images", Durable: true}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Run("other queue", func(t *testing.T) {
		_, err := magne.Start(t.Context(), magne.Options{URL: url, Logger: quiet(t)}, resize.Do(ignore))
		if want := `"images"`; !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want %q", err, want)
		}
	})
	t.Run("no broker", func(t *testing.T) {
		address, err := testenv.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			_, err := magne.Start(ctx, magne.Options{URL: "amqp://" + address + "/", Logger: quiet(t)}, resize.Do(ignore))
			const want = `context deadline exceeded: not all queues are consumed; "images" is connecting`
			if !strings.Contains(fmt.Sprint(err), want) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	})
}

// TestRefused: a wrong password is told at once, and Configure may change how to connect.
func TestRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := magne.Start(t.Context(), magne.Options{InMemory: true, Logger: quiet(t), Configure: func(o *actors.Options) {
			d := o.Dialer.(amqp.Dialer)
			d.URL = "amqp://guest:wrong@embedded/"
			o.Dialer = d
		}}, resize.Do(ignore))
		if !errors.Is(err, broker.ErrDenied) || strings.Contains(err.Error(), "wrong@") {
			t.Errorf("got %v, want ErrDenied without the password", err)
		}
		t.Log(err)
	})
}

// TestSendMistakes: what cannot be sent is refused, and nothing of it arrives.
func TestSendMistakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		anything := magne.Job[any]{Name: "anything"}
		m := magnetest.Start(t, anything.Do(func(context.Context, any) error {
			t.Error("it was run")
			return nil
		}))
		for _, c := range []struct {
			job  magne.Job[any]
			arg  any
			opt  magne.Option
			want string
		}{
			{anything, make(chan int), nil, "are no JSON"},
			{anything, 1, magne.In(-time.Second), "a delay of -1s is in the past"},
			{anything, 1, magne.In(9000 * time.Hour), "more than a year"},
			{anything, 1, magne.Until(time.Now()), "but it expires at"},
			{anything, 1, magne.ID(strings.Repeat("x", 300)), "at most 255 bytes"},
			{magne.Job[any]{Name: "other"}, 1, nil, `there is no queue "other"`},
			{magne.Job[any]{Name: "send mail", Queue: "anything"}, 1, nil, "want a task name"},
		} {
			var opts []magne.Option
			if c.opt != nil {
				opts = append(opts, c.opt)
			}
			if id, err := c.job.Send(t.Context(), m, c.arg, opts...); id == "" || err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %q and %v, want %q", id, err, c.want)
			}
		}
		synctest.Wait()
	})
}

// TestStopWaits: running jobs finish, and what they send is with the broker.
func TestStopWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m *magne.Runtime
		var done atomic.Int64
		next := magne.Job[string]{Name: "next"}
		first := magne.Job[int]{Name: "first"}
		dir := t.TempDir()
		m, err := magne.Start(t.Context(), magne.Options{
			Dir: dir, Logger: quiet(t), Concurrency: 3, Configure: func(o *actors.Options) { o.Shutdown = time.Hour },
		}, next, first.Do(func(ctx context.Context, n int) error {
			time.Sleep(time.Minute)
			done.Add(1)
			_, err := next.Send(ctx, m, fmt.Sprint(n))
			return err
		}))
		if err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			if _, err := first.Send(t.Context(), m, i); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if err := m.Stop(t.Context()); err != nil || done.Load() != 3 {
			t.Fatalf("%d were done: %v", done.Load(), err)
		}
		again := make(chan string, 3)
		m, err = magne.Start(t.Context(), magne.Options{Dir: dir, Logger: quiet(t)}, next.Do(func(_ context.Context, n string) error {
			again <- n
			return nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		got := <-again + <-again + <-again
		if !strings.Contains(got, "0") || !strings.Contains(got, "1") || !strings.Contains(got, "2") {
			t.Errorf("got %s, want 0, 1 and 2 in any order", got)
		}
		if err := m.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Stop says how many jobs end with the in-memory broker, and nothing if none does.
func TestStopReportsDiscardedJobs(t *testing.T) {
	for name, c := range map[string]struct {
		dir     string
		delayed int
		want    string
	}{
		"in memory":       {delayed: 7, want: "messages=7"},
		"nothing is left": {},
		"on disk":         {dir: t.TempDir(), delayed: 7},
	} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			o := magne.Options{Dir: c.dir, InMemory: c.dir == "", Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))}
			job := magne.Job[int]{Name: "job"}
			m, err := magne.Start(t.Context(), o, job.Do(ignore))
			if err != nil {
				t.Fatal(err)
			}
			for i := range c.delayed {
				if _, err := job.Send(t.Context(), m, i, magne.In(time.Hour)); err != nil {
					t.Error(err)
				}
			}
			if err := m.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := log.String(); strings.Contains(got, "discarding") != (c.want != "") || !strings.Contains(got, c.want) {
				t.Errorf("got the log %q, want %q", got, c.want)
			}
		})
	}
}
