package e2e_test

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestReadyzSeesTheBroker: an instance without a session is alive and not ready.
func TestReadyzSeesTheBroker(t *testing.T) {
	t.Parallel()
	b := instance.StartBroker(t)
	s := instance.Setup{HTTP: true, URL: b.URL, Pools: "p:\n  queue: work\n  tasks: {hello: {builtin: echo}}\n"}
	a := instance.Start(t, s)
	a.Ready(200, `"state":"idle"`)
	b.Kill()
	a.Ready(503, "there is no connection to the broker")
	if code, body := a.Get("/livez"); code != 200 {
		t.Errorf("/livez without a broker: got %d %s, want 200", code, body)
	}
	b.Again(t)
	a.Ready(200, `"state":"idle"`)
	a.Stop()
}

// The instance is connected and messages wait, but another client has exclusive use of the queue.
func TestReadyzFailsIfAPoolCannotConsume(t *testing.T) {
	t.Parallel()
	b := instance.StartBroker(t)
	s := instance.Setup{HTTP: true, URL: b.URL, Pools: "p:\n  queue: work\n  tasks: {hello: {builtin: echo}}\n"}
	a := instance.Start(t, s) // declares the queue
	a.Stop()
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", "5", "hello").Want(t, 0)
	conn, err := amqp091.Dial(b.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if err := ch.Qos(1, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("work", "", false, true, false, false, nil); err != nil {
		t.Fatal(err)
	}
	a.Again(t, s)
	a.Ready(503, `"messages":4`)
	a.Ready(503, "pool p ")
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	a.Ready(200, `"state":"idle"`)
	a.Settled("p", 5)
	a.Stop()
}

// A paused pool counts as ready, and a parked pool does not.
func TestReadyzSeesOperatorsAndParkedPools(t *testing.T) {
	t.Parallel()
	a := instance.Launch(t, instance.Setup{HTTP: true, Pools: `p:
  queue: work
  tasks: {hello: {builtin: echo}}
broken:
  queue: broken
  mode: process
  process: {command: ["false"]}
  size: {min: 1, max: 1}
  intensity: 1
  on_exhausted: park
`})
	a.Ready(503, "pool broken is parked")
	a.Listening()
	a.Ready(503, `"pool":"p","queue":"work","ready":true,"state":"idle"`)
	instance.CommandIn(t, a.Dir, nil, nil, "pause", "p", "--socket", a.Socket).Want(t, 0)
	a.Ready(503, `"pool":"p","queue":"work","ready":true,"state":"suspended"`)
	if _, page := a.Get("/metrics"); !strings.Contains(page, `magne_parked{pool="broken"} 1`) || !strings.Contains(page, `magne_suspended{pool="p"} 1`) ||
		!strings.Contains(page, `magne_restarts_total{child="broken",kind="slot",reason="error"} 1`) {
		t.Errorf("the figures say something else:\n%s", page)
	}
	a.Stop()
}

// TestFigures: what has been done is what Prometheus gets, on both sides.
func TestFigures(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{HTTP: true, Pools: "p:\n  queue: work\n  retry: {max_attempts: 1}\n  tasks: {hello: {builtin: echo}, boom: {builtin: fail}}\n"})
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", "20", "hello").Want(t, 0)
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", "3", "boom").Want(t, 0)
	a.Settled("p", 23)
	code, page := a.Get("/metrics")
	for _, want := range []string{
		`magne_deliveries_total{pool="p"} 23`, `magne_settlements_total{pool="p",verdict="acked"} 20`,
		`magne_settlements_total{pool="p",verdict="dead_lettered"} 3`, `magne_task_duration_seconds_count{pool="p"} 23`,
		"magne_up 1", "magne_broker_up 1", `magne_consuming{pool="p"} 1`, "go_goroutines ",
	} {
		if code != 200 || !strings.Contains(page, "\n"+want) {
			t.Errorf("%d: no %q in\n%s", code, want, page)
		}
	}
	if code, _ := a.Get("/v1/tree"); code != 404 {
		t.Errorf("the tree is shown to everybody: got %d, want 404", code)
	}
	a.Stop()
}

// An address that is in use is reported before any job runs.
func TestMetricsAddressTaken(t *testing.T) {
	t.Parallel()
	s := instance.Setup{HTTP: true, Pools: "p:\n  queue: work\n  tasks: {hello: {builtin: echo}}\n"}
	a := s.Write(t)
	l, err := net.Listen("tcp", a.HTTP)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a.Again(t, s)
	if code := a.Wait(); code != 1 || !strings.Contains(a.Stderr.String(), "metrics.listen") {
		t.Errorf("got exit %d, want 1 and a word about metrics.listen", code)
	}
}

// notified is a service manager's socket, and what it was told.
type notified struct {
	t      testing.TB
	socket *net.UnixConn
	path   string
	told   []string
}

func listenNotify(t testing.TB) *notified {
	t.Helper()
	dir, err := os.MkdirTemp("", "e2e-") //nolint:usetesting // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	n := &notified{t: t, path: filepath.Join(dir, "notify")}
	if n.socket, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: n.path, Net: "unixgram"}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.socket.Close() })
	return n
}

func (n *notified) env() []string {
	return []string{"NOTIFY_SOCKET=" + n.path, "WATCHDOG_USEC=900000"}
}

// until reads until the line has come.
func (n *notified) until(want string) {
	n.t.Helper()
	b := make([]byte, 4096)
	for !slices.Contains(n.told, want) {
		if err := n.socket.SetReadDeadline(time.Now().Add(testenv.Timeout)); err != nil {
			n.t.Fatal(err)
		}
		size, err := n.socket.Read(b)
		if err != nil {
			n.t.Fatalf("no %s: %v, told %q", want, err, n.told)
		}
		n.told = append(n.told, strings.Split(string(b[:size]), "\n")...)
	}
}

// TestSystemd: what a service manager is told from the start to the end.
func TestSystemd(t *testing.T) {
	t.Parallel()
	n := listenNotify(t)
	e := instance.NewEndpoint(t)
	e.Hold()
	a := instance.Start(t, instance.Setup{
		Pools: instance.Hook("work", e.URL, "workers: 2"),
		Env:   n.env(),
	})
	n.until("READY=1")
	n.until("STATUS=2/2 ready, 0 in flight")
	n.told = nil
	n.until("WATCHDOG=1")
	a.PublishTo("work", 1, "hook")
	e.HasBegun(t, 1)
	n.until("STATUS=2/2 ready, 1 in flight")
	n.told = nil
	a.Signal(syscall.SIGTERM)
	n.until("STOPPING=1")
	n.until("EXTEND_TIMEOUT_USEC=15000000")
	e.Release()
	if slices.Contains(n.told, "READY=1") {
		t.Errorf("ready again while stopping: %q", n.told)
	}
	if code := a.Wait(); code != 0 {
		t.Errorf("exit code: got %d, want 0", code)
	}
}

// TestReloadIsTold: systemd waits for the end of a reload.
func TestReloadIsTold(t *testing.T) {
	t.Parallel()
	n := listenNotify(t)
	a := instance.Start(t, instance.Setup{Pools: "p:\n  queue: work\n  workers: 2\n  tasks: {nap: {builtin: sleep}}\n", Env: n.env()})
	n.until("READY=1")
	n.told = nil
	text, err := os.ReadFile(a.Config)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(a.Config, []byte(strings.Replace(string(text), "workers: 2", "workers: 3", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	a.Signal(syscall.SIGHUP)
	n.until("RELOADING=1")
	n.until("READY=1")
	n.until("STATUS=3/3 ready, 0 in flight")
	if i := slices.IndexFunc(n.told, func(s string) bool { return strings.HasPrefix(s, "MONOTONIC_USEC=") }); i < 0 || n.told[i-1] != "RELOADING=1" {
		t.Errorf("told %q, want the time with RELOADING=1", n.told)
	}
	a.Stop()
}
