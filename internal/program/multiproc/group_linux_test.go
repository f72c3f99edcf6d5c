package multiproc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/multiproc"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// safe is a buffer for several goroutines.
type safe struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *safe) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *safe) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// running is a Group whose Run goes on.
type running struct {
	*multiproc.Group
	t      *testing.T
	log    *safe
	events *control.Events
	stop   context.CancelFunc
	ended  chan error
	dir    string
}

// begin runs a Group of test binaries.
func begin(t *testing.T, n int, role string, change func(*multiproc.Options)) *running {
	t.Helper()
	log := new(safe)
	logger := slog.New(slog.NewTextHandler(log, nil))
	host, err := osproc.New(osproc.Options{ReapStrays: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(host.Close)
	dir, err := multiproc.MakeDir(os.TempDir(), "/tmp")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := dir.Close(); err != nil {
			t.Error(err)
		}
	})
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	o := multiproc.Options{
		N: n, Command: []string{program}, Dir: dir.Path, Host: host, Events: new(control.Events), Logger: logger,
		Environ:  append(os.Environ(), roleVariable+"="+role, "COPIES_TEST_DIR="+dir.Path),
		Root:     supervisor.Spec{Strategy: supervisor.RestForOne, Intensity: 1, Period: time.Minute},
		Replicas: supervisor.Spec{Intensity: 3, Period: time.Minute, Backoff: supervisor.Backoff{Initial: 10 * time.Millisecond}},
	}
	if change != nil {
		change(&o)
	}
	g, err := multiproc.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &running{Group: g, t: t, log: log, events: o.Events, stop: stop, ended: make(chan error, 1), dir: dir.Path}
	go func() { r.ended <- g.Run(ctx) }()
	t.Cleanup(func() {
		g.Abort(syscall.SIGINT)
		if t.Failed() {
			t.Log(log.String())
		}
	})
	return r
}

// end is what Run returns.
func (r *running) end() error {
	r.t.Helper()
	select {
	case err := <-r.ended:
		return err
	case <-time.After(testenv.Timeout):
		r.t.Fatal("it does not end")
		return nil
	}
}

// until waits for something.
func (r *running) until(what string, ok func() bool) {
	r.t.Helper()
	testenv.Eventually(r.t, what, func() (bool, any) {
		if ok() {
			return true, nil
		}
		select {
		case err := <-r.ended:
			r.t.Fatalf("the group ended with %v while waiting for: %s", err, what)
		default:
		}
		if n := r.Tree(); n != nil {
			return false, tree(n)
		}
		return false, "no tree"
	})
}

func (r *running) up() *running {
	r.t.Helper()
	r.until("all are up", r.Up)
	return r
}

// do gives an order: its verb, what it is about, and how many workers or which signal.
func (r *running) do(order string) error {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Timeout)
	defer cancel()
	w := append(strings.Fields(order), "", "")
	n, _ := strconv.Atoi(w[2])
	_, err := r.Do(ctx, control.Command{Verb: w[0], On: w[1], Workers: n, Signal: w[2]})
	return err
}

// currentTree waits for a tree without stale parts, because Tree gives the replicas only half a second.
func (r *running) currentTree() (root *supervisor.Node) {
	r.t.Helper()
	r.until("no replica is stale", func() bool {
		root = r.Tree()
		return !isStale(root)
	})
	return root
}

// inspect is like currentTree, for Inspect.
func (r *running) inspect(id string) (n *supervisor.Node) {
	r.t.Helper()
	r.until(id+" is inspected in time", func() bool {
		var err error
		n, err = r.Inspect(id)
		return err == nil && !isStale(n)
	})
	return n
}

func isStale(n *supervisor.Node) bool {
	return n != nil && (n.State == multiproc.Stale || slices.ContainsFunc(n.Children, isStale))
}

func (r *running) node(id string) *supervisor.Node { return find(r.currentTree(), id) }

func find(n *supervisor.Node, id string) *supervisor.Node {
	if n == nil || n.ID == id {
		return n
	}
	for _, c := range n.Children {
		if found := find(c, id); found != nil {
			return found
		}
	}
	return nil
}

func TestReplicasAreOneInstance(t *testing.T) {
	r := begin(t, 3, "good", nil).up()
	got := tree(r.currentTree())
	one := "[copy/%d up [root@%d up [broker@%d connected] [router:p@%d consuming] [p/1@%d up]]]"
	var want strings.Builder
	want.WriteString("root up [copies up")
	for i := 1; i <= 3; i++ {
		want.WriteString(" " + fmt.Sprintf(one, i, i, i, i, i))
	}
	if got != want.String()+"]" {
		t.Errorf("tree: got %s, want %s", got, want.String()+"]")
	}
	if s := multiproc.Summary(r.currentTree()); s != "3/3 replicas, 3/3 workers ready, 6 in flight" {
		t.Errorf("summary: %s", s)
	}
	if n := r.inspect("router:p@2"); n == nil || n.ID != "router:p@2" || *n.InFlight != 2 {
		t.Errorf("inspect router:p@2: %+v", n)
	}
	if n := r.inspect("copy/2"); n == nil || find(n, "p/1@2") == nil || *n.PID != *r.node("root@2").PID {
		t.Errorf("inspect copy/2: %+v", n)
	}
	for _, id := range []string{"router:p", "router:q@2", "router:p@9", "nobody"} {
		if n := r.inspect(id); n != nil {
			t.Errorf("inspect %s: got %+v, want no node", id, n)
		}
	}
	var tasks []control.Task
	r.until("all replicas list their tasks in time", func() bool {
		var err error
		tasks, err = r.Tasks()
		return err == nil
	})
	var ids []string
	for _, task := range tasks {
		ids = append(ids, task.ID+" "+task.Worker)
	}
	if got := strings.Join(ids, ", "); got != "p#1@3 p/1@3, p#1@2 p/1@2, p#1@1 p/1@1" {
		t.Errorf("tasks: %s", got)
	}
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Timeout)
	defer cancel()
	if rep := r.Report(ctx); rep.Ready || fmt.Sprint(rep.Reasons) != "[copy/2: it is the second]" || len(rep.Pools) != 3 {
		t.Errorf("report: %+v", rep)
	}
	if pages := r.Metrics(ctx); len(pages) != 0 { // these copies keep none
		t.Errorf("metrics: %v", pages)
	}
	r.until("the events of copies are there", func() bool {
		n := 0
		for _, e := range r.events.After(0) {
			if strings.HasPrefix(e.ID, "p/1@") {
				n++
			}
		}
		return n == 3
	})
	r.until("the log has the line of copy 2", func() bool {
		return strings.Contains(r.log.String(), "level=INFO msg=hello pool=p n=7 copy=2\n")
	})
	if err := r.Ping(ctx); err != nil {
		t.Error(err)
	}
	r.stop()
	if err := r.end(); err != nil {
		t.Errorf("end: %v", err)
	}
}

func TestOperationsGoToReplicas(t *testing.T) {
	r := begin(t, 3, "good", nil).up()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Timeout)
	defer cancel()
	high := func() (list [3]int64) {
		for i := range list {
			list[i] = *r.node(control.At("router:p", i+1)).High
		}
		return list
	}
	check := func(what string, err error, want string) {
		t.Helper()
		if got := fmt.Sprint(err); got != want {
			t.Errorf("%s: got %s, want %s", what, got, want)
		}
	}
	check("scale p", r.do("scale p 4"), "<nil>")
	check("scale p@2", r.do("scale p@2 5"), "<nil>")
	if got := high(); got != [3]int64{4, 5, 4} {
		t.Errorf("sizes: %v", got)
	}
	check("scale p 13", r.do("scale p 13"), "copy/2: unlucky")
	for _, pool := range []string{"q", "q@2", "p@4"} {
		if err := r.do("scale " + pool + " 4"); !errors.Is(err, supervisor.ErrNotFound) {
			t.Errorf("scale %s: %v", pool, err)
		}
	}
	check("restart root@1", r.do("restart root@1"), "the root of a replica cannot be restarted separately: restart copy/1")
	check("restart p@1", r.do("restart p@1"), "<nil>")
	check("restart p", r.do("restart p"), "<nil>")
	if err := r.do("restart p/1"); !errors.Is(err, supervisor.ErrNotFound) {
		t.Errorf("restart p/1: %v", err)
	}
	for id, want := range map[string]string{"p#1": "3 <nil>", "p#1@2": "1 <nil>", "odd@2": "1 <nil>", "p#2@1": "0 no such child"} {
		c, err := r.Do(ctx, control.Command{Verb: "cancel", On: id})
		if got := fmt.Sprint(c.Cancelled, " ", err); got != want {
			t.Errorf("cancel %s: got %s, want %s", id, got, want)
		}
	}
	list, err := r.Do(ctx, control.Command{Verb: "reload"})
	if got := fmt.Sprint(list.Changes, err); got != "[{p scale [] 1 -> 2}] <nil>" {
		t.Errorf("reload: %s", got)
	}
	if err := r.do("kill copy/9"); !errors.Is(err, supervisor.ErrNotFound) {
		t.Errorf("kill copy/9: %v", err)
	}
	before := *r.node("copy/3").PID
	check("restart copy/3", r.do("restart copy/3"), "<nil>")
	r.until("copy/3 has another process", func() bool {
		n := r.node("copy/3")
		return n.PID != nil && *n.PID != before && n.State == "up"
	})
	if n := r.node("copy/3"); n.LastError != "" {
		t.Errorf("a restart that was asked for is an error: %s", n.LastError)
	}
}

func TestAReplicaThatDiesIsStartedAgain(t *testing.T) {
	r := begin(t, 2, "good", nil).up()
	if err := errors.Join(r.do("scale p 7"), r.do("pause p@1")); err != nil {
		t.Fatal(err)
	}
	before := *r.node("copy/1").PID
	if err := syscall.Kill(before, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	r.until("copy/1 is up again", func() bool {
		n := r.node("copy/1")
		return n.PID != nil && *n.PID != before && n.State == "up" && len(n.Children) == 1
	})
	n := r.inspect("copy/1")
	if *n.Restarts != 1 || n.Generation != 2 || len(n.Exits) != 1 || n.Exits[0].PID != before || !strings.Contains(n.LastError, "SIGKILL") {
		t.Errorf("what is known of it: %+v", n)
	}
	if n := r.node("router:p@1"); *n.High != 7 || n.State != "suspended" {
		t.Errorf("what operators have asked for is forgotten: %+v", n)
	}
	if n := r.node("router:p@2"); n.State != "consuming" {
		t.Errorf("the other copy is %s", n.State)
	}
	// What a reload has set, it has; a pool stays paused.
	if err := r.do("reload"); err != nil {
		t.Fatal(err)
	}
	if err := r.do("restart copy/1"); err != nil {
		t.Fatal(err)
	}
	r.until("copy/1 is up again, and only paused", func() bool {
		n := r.node("router:p@1")
		return n != nil && *n.High == 1 && n.State == "suspended"
	})
}

func TestAReplicaThatHangsIsShownAsStale(t *testing.T) {
	r := begin(t, 2, "good", nil).up()
	r.until("the tree of copy/2 is cached", func() bool { return r.node("p/1@2") != nil })
	if err := r.do("signal copy/2 STOP"); err != nil {
		t.Fatal(err)
	}
	r.until("only copy/2 is stale, and it keeps its last tree", func() bool {
		root := r.Tree()
		n := find(root, "copy/2")
		return n.State == multiproc.Stale && find(n, "p/1@2") != nil && find(root, "copy/1").State == "up"
	})
	r.until("Tasks returns the task of copy/1 and an error about copy/2", func() bool {
		tasks, err := r.Tasks()
		return len(tasks) == 1 && err != nil && strings.Contains(err.Error(), "copy/2 did not answer")
	})
	if n, err := r.Inspect("p/1@2"); err == nil {
		t.Errorf("inspect p/1@2: got %v, want an error", n)
	}
	if err := r.do("signal copy/2 CONT"); err != nil {
		t.Fatal(err)
	}
	r.until("it answers again", func() bool { return r.node("copy/2").State == "up" })
}

func TestReplicasThatHaveExitedHaveNoTasks(t *testing.T) {
	r := begin(t, 2, "good", nil).up()
	r.stop()
	if err := r.end(); err != nil {
		t.Fatal(err)
	}
	if tasks, err := r.Tasks(); len(tasks) != 0 || err != nil {
		t.Errorf("got %v and %v, want no tasks and no error", tasks, err)
	}
}

func TestTooManyRestartsOfReplicasEndTheGroup(t *testing.T) {
	r := begin(t, 2, "exit 1", nil)
	if _, ok := errors.AsType[*supervisor.ExhaustedError](r.end()); !ok {
		t.Error("it does not end because of the intensity")
	}
}

func TestWhatARestartDoesNotChange(t *testing.T) {
	for _, code := range []int{2, 3} {
		t.Run(strconv.Itoa(code), func(t *testing.T) { // one Host at a time: each reaps all children
			exit, ok := errors.AsType[*multiproc.ExitError](begin(t, 2, fmt.Sprintf("exit %d", code), nil).end())
			if !ok || exit.Code != code || exit.Message != "it cannot work" || exit.Hint != "do something" {
				t.Errorf(`got %+v, want an ExitError with the code %d, the message "it cannot work" and the hint "do something"`, exit, code)
			}
		})
	}
	// Later it waits, and the others go on.
	r := begin(t, 2, "once 2", nil).up()
	if err := r.do("kill copy/1"); err != nil {
		t.Fatal(err)
	}
	r.until("it waits", func() bool { return strings.Contains(r.log.String(), "replica cannot restart") })
	if n := r.node("copy/2"); n.State != "up" {
		t.Errorf("the other is %s", n.State)
	}
	r.stop()
	if err := r.end(); err != nil {
		t.Errorf("end: %v", err)
	}
}

func TestGivingUpAgainAndAgain(t *testing.T) {
	r := begin(t, 1, "exit 70", func(o *multiproc.Options) { o.Replicas.Intensity, o.Replicas.Period = 3, time.Second })
	err := r.end()
	_, exhausted := errors.AsType[*supervisor.ExhaustedError](err)
	if exit, ok := errors.AsType[*multiproc.ExitError](err); !exhausted && (!ok || exit.Code != 70) {
		t.Errorf("got %v, want an ExhaustedError, or an ExitError with the code 70", err)
	}
}

func TestBurstEndsWithTheLastReplica(t *testing.T) {
	r := begin(t, 3, "exit 0", func(o *multiproc.Options) { o.Burst = true })
	if err := r.end(); err != nil {
		t.Errorf("got %v, want no error", err)
	}
}

func TestReplicasThatDoNotStopAreKilled(t *testing.T) {
	r := begin(t, 2, "stubborn", func(o *multiproc.Options) { o.Grace = 50 * time.Millisecond }).up()
	r.stop()
	if err := r.end(); err == nil || !strings.Contains(err.Error(), "copy/1 did not shut down gracefully: killed by the supervisor") || !strings.Contains(err.Error(), "copy/2") {
		t.Errorf("got %v, want an error that says that copy/1 was killed by the supervisor, and names copy/2", err)
	}
}

func TestAbort(t *testing.T) {
	r := begin(t, 2, "stubborn", func(o *multiproc.Options) { o.Grace = time.Hour }).up()
	r.stop() // they do not listen
	r.Abort(syscall.SIGINT)
	if err := r.end(); !errors.Is(err, multiproc.ErrAborted) {
		t.Errorf("got %v, want ErrAborted", err)
	}
}

func TestNewRefusesIncompleteOptions(t *testing.T) {
	if _, err := multiproc.New(multiproc.Options{}); err == nil {
		t.Error("no error")
	}
}
