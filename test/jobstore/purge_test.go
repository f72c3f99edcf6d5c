package jobstore

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const helloAndReset = "work: {store: true, tasks: {hello: {builtin: echo}, reset: {builtin: echo}}}"

// startWithBacklog starts an instance, and waits until n jobs with this argument wait in its store.
func startWithBacklog(t *testing.T, r *instance.Queues, n int, argument string) *instance.App {
	t.Helper()
	a := instance.Start(t, instance.Setup{URL: r.URL, Top: sqliteStore(t, "") + hourlyHello, Pools: helloAndReset})
	sendHellos(r, "first", 1)
	awaitRecords(t, a, jobstore.Filter{State: jobstore.Done}, 1)
	for i := range n {
		r.Publish("work", amqp091.Publishing{MessageId: fmt.Sprint("old", i), Body: fmt.Appendf(nil, `{"task": "hello", "args": [%q]}`, argument)})
	}
	awaitOutput(t, a, fmt.Sprint(n, " jobs wait in the job store"), "status")
	return a
}

// The jobs have no timestamps, so only their places show that they are new.
func TestJobsThatAreSentDuringABulkCommandStay(t *testing.T) {
	for name, remove := range map[string]func(context.Context, *messages.Client) (int, error){
		"queue purge": func(ctx context.Context, c *messages.Client) (int, error) {
			out, err := c.Purge(ctx, []string{"work"}, func(string) bool { return true })
			return out[0].Deferred, err
		},
		"delayed cancel": cancelHellos,
	} {
		t.Run(name, func(t *testing.T) {
			instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
				const n = 600 // more than one page
				a := startWithBacklog(t, r, n, "newsletter")
				sent := false
				dialer := watchedDialer(r.URL, func(request []byte) {
					if !sent && strings.Contains(string(request), `"list":`) { // the command is about to read the store
						sent = true
						r.Publish("work", amqp091.Publishing{MessageId: "reset", Body: []byte(`{"task": "reset"}`)})
						sendHellos(r, "new", 1)
						if name != "queue purge" { // a purge has paused the pool
							awaitOutput(t, a, "waiting", "job", "status", "new0")
						}
					}
				}, new(atomic.Int64))
				want(t, "the deleted jobs", removeWith(t, dialer, remove), n)
				if status := a.Look(0, "status"); regexp.MustCompile(`\d\d jobs wait`).MatchString(status) {
					t.Errorf("status still counts deleted jobs: %s", status)
				}
				awaitOutput(t, a, "done", "job", "status", "reset")
				awaitOutput(t, a, "the throttle task:hello", "job", "status", "new0")
				want(t, "a deleted job", must(jobsOf(a).Get(t.Context(), "old599"))(t).State, jobstore.Cancelled)
			})
		})
	}
}

func cancelHellos(ctx context.Context, c *messages.Client) (int, error) {
	out, err := c.Cancel(ctx, &messages.DelayedFilter{Tasks: []string{"hello"}}, false)
	return *out.Cancelled, err
}

func removeWith(t *testing.T, dialer amqp.Dialer, remove func(context.Context, *messages.Client) (int, error)) (n int) {
	t.Helper()
	want(t, "the error", messages.Open(t.Context(), messages.Options{Dialer: dialer}, func(c *messages.Client) (err error) {
		n, err = remove(t.Context(), c)
		return err
	}), nil)
	return n
}

// watchedConn shows what a command writes, and counts what it reads.
type watchedConn struct {
	net.Conn
	beforeWrite func([]byte)
	received    *atomic.Int64
}

func (c watchedConn) Write(p []byte) (int, error) {
	if strings.Contains(string(p), `"op":"deferred"`) { // only one connection sends these
		c.beforeWrite(p)
	}
	return c.Conn.Write(p)
}

func (c watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}

func watchedDialer(url string, beforeRequest func([]byte), received *atomic.Int64) amqp.Dialer {
	return amqp.Dialer{URL: url, NetDial: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return watchedConn{conn, beforeRequest, received}, err
	}}
}

func TestLargeStoredJobsAreReadOnceAndStayInTheInstance(t *testing.T) {
	const n, size = 80, 300_000
	for name, remove := range map[string]func(context.Context, *messages.Client) (int, error){
		"queue purge": func(ctx context.Context, c *messages.Client) (int, error) {
			out, err := c.Purge(ctx, []string{"work"}, func(string) bool { return true })
			return out[0].Deferred, err
		},
		"queue delete": func(ctx context.Context, c *messages.Client) (int, error) {
			out, err := c.Delete(ctx, []string{"work"}, false, false)
			return out[0].Deferred, err
		},
		"delayed cancel": cancelHellos,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := instance.Dial(t, instance.StartBroker(t).URL)
			a := startWithBacklog(t, r, n, strings.Repeat("x", size))
			before := bytesReadBy(t, a)
			var received atomic.Int64
			want(t, "the deleted jobs", removeWith(t, watchedDialer(r.URL, func([]byte) {}, &received), remove), n)
			if got := received.Load(); got > n*size/20 {
				t.Errorf("the command has received %d bytes for %d bytes of arguments", got, n*size)
			}
			// SQLite also reads a row to delete it, and to copy its log to the database.
			if got := bytesReadBy(t, a) - before; got > 6*n*size {
				t.Errorf("the instance has read %d bytes for %d bytes of arguments", got, n*size)
			}
			awaitRecords(t, a, jobstore.Filter{State: jobstore.Cancelled}, n)
		})
	}
}

// bytesReadBy returns 0 on systems that do not say.
func bytesReadBy(t *testing.T, a *instance.App) int {
	if runtime.GOOS != "linux" {
		return 0
	}
	text := must(os.ReadFile(fmt.Sprintf("/proc/%d/io", a.Cmd.Process.Pid)))(t)
	return must(strconv.Atoi(strings.Fields(string(text))[1]))(t)
}

// RabbitMQ refuses basic.get on a quorum queue with a single active consumer.
func TestPurgeOfAQueueThatCannotBeRead(t *testing.T) {
	t.Parallel()
	_, url := testenv.SharedNode(t).VirtualHost(t)
	r := instance.Dial(t, url)
	a := instance.Start(t, instance.Setup{URL: url, Top: sqliteStore(t, ""), Pools: helloAndReset})
	r.Declare("single", amqp091.Table{"x-queue-type": "quorum", "x-single-active-consumer": true})
	r.Task("single", "hello", 1)
	r.Holds("single", 1)
	for _, text := range []string{"1 message gone", "0 messages gone"} {
		instance.Contains(t, instance.Command(t, nil, "queue", "purge", "single", "--yes", "-c", a.Config).Want(t, 0).Stdout, text)
	}
}
