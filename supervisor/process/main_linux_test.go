package process_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// roleVariable makes the test binary act as a worker instead of running tests; see
// roles_linux_test.go.
const roleVariable = "PROCESS_TEST_ROLE"

func TestMain(m *testing.M) {
	if role := os.Getenv(roleVariable); role != "" {
		if err := play(role); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	goleak.VerifyTestMain(m)
}

// rig is a pool of slots under a supervisor, without the rest of the runtime.
type rig struct {
	t     testing.TB
	sys   *supervisor.System
	host  *process.Host
	slots []*process.Slot
	able  []atomic.Bool
	note  chan struct{} // signals that something has changed
	stop  func() error  // stops the tree and waits for it; may be called twice
}

type rigOptions struct {
	slots   int
	spec    supervisor.Spec
	options process.Options
	onCrash func(*rig) // is called on the slot's actor
}

// options returns the options for a pool whose workers are the test binary in the given role.
func options(role string, args ...string) process.Options {
	return process.Options{
		Pool: "mail",
		Spec: process.Spec{
			Command: append([]string{os.Args[0]}, args...),
			Env:     []string{roleVariable + "=" + role, "PATH=" + os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0"},
		},
		Timeout: process.Timeout{KillAfter: 200 * time.Millisecond},
	}
}

// setCancelGrace sets the time that a cancelled task gets to end. Other tasks do not time out.
func setCancelGrace(o *process.Options, grace time.Duration) {
	o.Timeout.Soft = time.Hour
	o.Timeout.Hard = time.Hour + grace
}

func newRig(t testing.TB, r rigOptions) *rig {
	t.Helper()
	host, err := process.NewHost(process.HostOptions{})
	if err != nil {
		t.Fatal(err)
	}
	r.slots = max(r.slots, 1)
	r.options.Host = host
	r.options.StartTimeout = cmp.Or(r.options.StartTimeout, testenv.Timeout)
	r.options.WriteTimeout = cmp.Or(r.options.WriteTimeout, testenv.Timeout)
	g := &rig{t: t, sys: supervisor.NewSystem(nil), host: host, able: make([]atomic.Bool, r.slots), note: make(chan struct{}, 1)}
	for i := range r.slots {
		s := process.NewSlot("mail/"+strconv.Itoa(i+1), r.options)
		s.Available(func(able bool) {
			g.able[i].Store(able)
			g.changed()
		})
		if r.onCrash != nil {
			s.WatchCrashes(func(process.Crash) { r.onCrash(g) })
		}
		g.slots = append(g.slots, s)
	}
	r.spec.Strategy = supervisor.Dynamic
	if r.spec.Intensity == 0 {
		r.spec.Intensity, r.spec.Period = 1000, time.Minute
	}
	g.sys.Observe(func(supervisor.Event) { g.changed() })
	g.run(r.spec)
	return g
}

func (g *rig) run(spec supervisor.Spec) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- g.sys.Run(ctx, "root", supervisor.Spec{}, supervisor.Child{
			ID: "pool:mail", Kind: "pool", Supervisor: &spec, Size: len(g.slots),
			Template: func(n int) supervisor.Child {
				s := g.slots[n-1]
				return supervisor.Child{
					ID: "mail/" + strconv.Itoa(n), Kind: "slot", Shutdown: testenv.Timeout,
					Producer: func() actor.Actor { return s.Actor() },
					Kill:     func(*actor.PID, int) { _ = s.Kill() },
					Inspect:  s.Inspect,
				}
			},
		})
	}()
	stopped := false
	g.stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		err := <-done
		g.sys.Close()
		g.host.Close()
		return err
	}
	g.t.Cleanup(func() {
		if err := g.stop(); err != nil {
			g.t.Errorf("Run: %v", err)
		}
	})
}

func (g *rig) changed() {
	select {
	case g.note <- struct{}{}:
	default:
	}
}

// await blocks until so returns true. It checks after every event, and also periodically, for changes
// that cause no event.
func (g *rig) await(what string, so func() bool) {
	g.t.Helper()
	late := time.After(testenv.Timeout)
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for !so() {
		select {
		case <-g.note:
		case <-again.C:
		case <-late:
			g.t.Fatalf("not within %v: %s; last exit: %s", testenv.Timeout, what, g.node(0).LastExit)
		}
	}
}

func (g *rig) ready() {
	g.t.Helper()
	g.await("all slots able", func() bool {
		for i := range g.able {
			if !g.able[i].Load() {
				return false
			}
		}
		return true
	})
}

func (g *rig) node(i int) *supervisor.Node {
	n := g.sys.Inspect("mail/" + strconv.Itoa(i+1))
	if n == nil {
		return &supervisor.Node{}
	}
	return n
}

func (g *rig) pid() int {
	g.t.Helper()
	n := g.node(0)
	if n.PID == nil {
		g.t.Fatal("the slot has no process")
	}
	return *n.PID
}

// do runs a task in the first slot.
func (g *rig) do(name string, args ...string) error {
	return g.slots[0].Run(context.Background(), message(name, args...))
}

// persist runs a task in the first slot, retrying until the slot accepts it.
func (g *rig) persist(name string, args ...string) error {
	g.t.Helper()
	for {
		g.ready()
		err := g.do(name, args...)
		if !errors.Is(err, process.ErrNotStarted) {
			return err
		}
	}
}

// awaitHang blocks until the task in the first slot has called reportHang.
func (g *rig) awaitHang() {
	g.t.Helper()
	g.await("the task hangs", func() bool { return strings.Contains(g.node(0).Progress, "about to hang") })
}

// hold starts a task in the first slot, and returns when it runs. The task ends 200 ms after release is
// called, so that a stop or a cancellation at that moment still finds it running.
func (g *rig) hold(ctx context.Context, result chan<- error) (release func()) {
	g.t.Helper()
	file := filepath.Join(g.t.TempDir(), "held")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		g.t.Fatal(err)
	}
	go func() { result <- g.slots[0].Run(ctx, message("held", strconv.Quote(file))) }()
	g.await("busy", func() bool { return g.node(0).Task != "" })
	return func() {
		if err := os.Remove(file); err != nil {
			g.t.Fatal(err)
		}
	}
}

func message(name string, args ...string) *task.Message {
	m := &task.Message{ID: "id-" + name, Name: name, Attempt: 1}
	if len(args) > 0 {
		m.Args = []byte("[" + strings.Join(args, ",") + "]")
	}
	return m
}
