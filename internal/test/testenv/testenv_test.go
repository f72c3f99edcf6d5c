package testenv_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestMain(m *testing.M) {
	if os.Getenv("TESTENV_ORPHAN") == "1" {
		os.Exit(beOrphaner())
	}
	os.Exit(testenv.Main(m).Run())
}

// beOrphaner starts a node, says where it is, and waits to be killed.
func beOrphaner() int {
	n, err := testenv.Start(context.Background(), testenv.Options{})
	if err != nil {
		fmt.Println("error:", err)
		return 1
	}
	defer runtime.KeepAlive(n) // otherwise the garbage collector closes the watchdog's pipe, which stops the node
	fmt.Println(n.URL, n.Dir)
	select {}
}

func address(t *testing.T, amqpURL string) string {
	t.Helper()
	u, err := url.Parse(amqpURL)
	if err != nil {
		t.Fatal(err)
	}
	return u.Host
}

func listens(addr string) bool {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return false
	}
	c.Close()
	return true
}

func TestSharedNodeIsShared(t *testing.T) {
	testenv.Extended(t)
	one, two := testenv.RabbitMQ(t), testenv.RabbitMQ(t)
	if one != two {
		t.Errorf("got two brokers, %s and %s", one, two)
	}
	if !listens(address(t, one)) {
		t.Errorf("nothing listens at %s", one)
	}
}

func TestVersion(t *testing.T) {
	testenv.Extended(t)
	n := testenv.SharedNode(t)
	if got, err := n.Eval(t.Context(), "rabbit_misc:version()"); err != nil || got != `"`+string(n.Version)+`"` {
		t.Errorf("the node reports %s, %v, want %s", got, err, n.Version)
	}
}

func TestDenyingNode(t *testing.T) {
	testenv.Extended(t)
	conn, err := amqp.Dial(testenv.DenyingNode(t).URL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare(testenv.Name(t), false, false, false, false, nil); err == nil || !strings.Contains(err.Error(), "transient_nonexcl_queues") {
		t.Errorf("declaring a transient queue: got %v, want a refusal", err)
	}
}

func TestNames(t *testing.T) {
	if a, b := testenv.Name(t), testenv.Name(t); a == b || !strings.HasPrefix(a, "test.TestNames.") {
		t.Errorf("got %q and %q, want two names with the prefix test.TestNames.", a, b)
	}
}

// TestLife takes a node through all that its methods promise.
func TestLife(t *testing.T) {
	testenv.Extended(t)
	ctx := t.Context()
	n := testenv.Private(t, testenv.Options{})
	addr := address(t, n.URL)

	if out, err := n.Ctl(ctx, "eval", "1 + 41."); err != nil || strings.TrimSpace(out) != "42" {
		t.Errorf("Ctl: got %q, %v, want 42", out, err)
	}
	if out, err := n.Eval(ctx, "X = 1, X + 41"); err != nil || out != "42" {
		t.Errorf("Eval: got %q, %v, want 42", out, err)
	}
	for _, bad := range []string{"no:such()", "{error, no}", "1 +"} {
		if out, err := n.Eval(ctx, bad); err == nil {
			t.Errorf("Eval of %q: got %q, want an error", bad, out)
		}
	}
	if err := n.Pause(); err != nil {
		t.Error(err)
	}
	if err := n.Resume(); err != nil {
		t.Error(err)
	}
	if _, err := n.Ctl(ctx, "no_such_command"); err == nil {
		t.Error("Ctl of a command that does not exist: got no error")
	}
	if cpu, err := n.CPU(); err != nil || cpu < 100*time.Millisecond {
		t.Errorf("CPU: got %v, %v; a boot takes more", cpu, err)
	}
	for _, args := range [][]string{
		{"add_vhost", "other"},
		{"add_user", "anna", "secret"},
		{"add_user", "ben", "secret"},
		{"delete_user", "ben"},
		{"change_password", "anna", "Ä \"b\""},
		{"set_permissions", "-p", "other", "anna", "^$", ".*", `^a\.b$`},
		{"close_all_connections", "bye"},
		{"set_vm_memory_high_watermark", "0.4"},
	} {
		if _, err := n.Ctl(ctx, args...); err != nil {
			t.Error(err)
		}
	}
	if _, err := n.Ctl(ctx, "add_user", "anna", "secret"); err == nil {
		t.Error("a user who is there: got no error")
	}
	if out, err := n.Ctl(ctx, "list_permissions", "-p", "other"); err != nil || !strings.Contains(out, "anna\t^$\t.*\t^a\\.b$") {
		t.Errorf("permissions: got %q, %v", out, err)
	}
	if err := n.Kill(); err != nil || listens(addr) {
		t.Errorf("Kill: %v; listens: %v", err, listens(addr))
	}
	if _, err := n.CPU(); err == nil {
		t.Error("CPU of a dead node: got no error")
	}
	if err := n.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	if out, err := n.Ctl(ctx, "list_users"); err != nil || !strings.Contains(out, "anna") || strings.Contains(out, "ben") {
		t.Errorf("users after a restart: got %q, %v, want anna", out, err)
	}
	if err := n.Stop(); err != nil || listens(addr) {
		t.Errorf("Stop: %v; listens: %v", err, listens(addr))
	}
	if _, err := os.Stat(n.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory %s outlived the node: %v", n.Dir, err)
	}
	// erl_child_setup exits only when it has noticed the end of the Erlang VM.
	testenv.Eventually(t, "no process of the node is left", func() (bool, any) {
		left := processesOf(t, n.Dir)
		return left == "", left
	})
}

func TestStartGivesUp(t *testing.T) {
	testenv.Extended(t)
	fmt.Fprintln(os.Stderr, t.Name(), "expects the next boots to fail")
	if _, err := testenv.Start(t.Context(), testenv.Options{Config: "no_such_key = 1"}); err == nil {
		t.Error("started with a broken configuration")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if _, err := testenv.Start(ctx, testenv.Options{}); !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, testenv.ErrNotInstalled) {
		t.Errorf("got %v, want the end of the context", err)
	}
}

// TestNodeDiesWithItsProcess kills a process that has a node.
func TestNodeDiesWithItsProcess(t *testing.T) {
	testenv.Extended(t)
	testenv.RabbitMQ(t) // skips where there is no RabbitMQ
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "TESTENV_ORPHAN=1")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	amqpURL, dir, ok := strings.Cut(strings.TrimSpace(line), " ")
	if err != nil || !ok {
		t.Fatalf("the child said %q, %v", line, err)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil {
		t.Error("the child ended well, want killed")
	}
	testenv.Eventually(t, "the node is gone", func() bool { return !listens(address(t, amqpURL)) })
	testenv.Eventually(t, "its directory is gone", func() bool { _, err := os.Stat(dir); return errors.Is(err, os.ErrNotExist) })
	testenv.Eventually(t, "its processes are gone", func() bool { return processesOf(t, dir) == "" })
}

// processesOf lists the processes whose environment mentions dir.
func processesOf(t *testing.T, dir string) string {
	t.Helper()
	var found strings.Builder
	entries, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		env, err := os.ReadFile("/proc/" + e.Name() + "/environ")
		if err == nil && strings.Contains(string(env), dir) {
			cmdline, _ := os.ReadFile("/proc/" + e.Name() + "/cmdline")
			fmt.Fprintf(&found, "%s %q\n", e.Name(), cmdline)
		}
	}
	return found.String()
}

// ended is a test that notes how it was ended.
type ended struct {
	testing.TB

	failed, skipped string
}

func (e *ended) Helper()                           {}
func (e *ended) Fatalf(format string, args ...any) { e.failed = fmt.Sprintf(format, args...) }
func (e *ended) Skipf(format string, args ...any)  { e.skipped = fmt.Sprintf(format, args...) }

// TestMissing: what is missing fails a test in CI, and nowhere else.
func TestMissing(t *testing.T) {
	for _, ci := range []string{"true", ""} {
		t.Setenv("CI", ci)
		var e ended
		testenv.Program(&e, "no-such-program")
		if (e.failed != "") != (ci == "true") || (e.skipped != "") == (ci == "true") {
			t.Errorf("CI=%q: failed %q, skipped %q", ci, e.failed, e.skipped)
		}
		if said := e.failed + e.skipped; !strings.Contains(said, "no-such-program") || !strings.Contains(said, "scripts/install-deps.sh") {
			t.Errorf("CI=%q: it says %q", ci, said)
		}
		e = ended{}
		if sh := testenv.Program(&e, "sh"); sh == "" || e != (ended{}) {
			t.Errorf("CI=%q: sh: %q, %+v", ci, sh, e)
		}
	}
}
