package testenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// URLVariable names the environment variable that points tests at an existing broker instead of a
// private node.
const URLVariable = "MAGNE_TEST_AMQP_URL"

// DenyTransientQueues is the line for Options.Config that makes RabbitMQ 4 refuse queues
// that are neither durable nor exclusive. RabbitMQ 4.3 does so by default.
const DenyTransientQueues = "deprecated_features.permit.transient_nonexcl_queues = false"

// shared holds the nodes that all tests of this test binary share.
var shared sync.Map // maps sharedKey to func() (*Node, error)

type sharedKey struct {
	install   installation
	config    string
	benchmark bool
}

// RabbitMQ returns the URL of a broker for t: MAGNE_TEST_AMQP_URL, or else that
// of a node which all tests of the binary share. The first call blocks while the
// node boots. Without RabbitMQ it skips t, or fails it when CI=true.
func RabbitMQ(t testing.TB) string {
	t.Helper()
	Integration(t)
	if url := os.Getenv(URLVariable); url != "" {
		return url
	}
	return SharedNode(t).URL
}

// SharedNode returns the node behind [RabbitMQ], for tests that need its Ctl method. It skips t if
// MAGNE_TEST_AMQP_URL names an external broker, and calls [Missing] if RabbitMQ is not installed. A
// test must not stop this node; use [Private] for that.
func SharedNode(t testing.TB) *Node {
	t.Helper()
	return sharedNode(t, Options{})
}

// Node310 returns a shared node of RabbitMQ 3.10, whichever version the other tests use.
// The embedded broker is compared with that version. Without it t is ended by [Missing].
func Node310(t testing.TB) *Node {
	t.Helper()
	return sharedNode(t, Options{Version: "3.10"})
}

// DenyingNode returns a shared node of RabbitMQ 4 that is configured with
// [DenyTransientQueues]. It ends t as [Require4] does.
func DenyingNode(t testing.TB) *Node {
	t.Helper()
	Require4(t)
	return sharedNode(t, Options{Config: DenyTransientQueues})
}

// Require4 ends t unless [RabbitMQ], [SharedNode] and [Private] give it RabbitMQ 4 or later.
// It skips t when the environment has chosen another broker, and calls [Missing] when
// RabbitMQ 4 is not installed. It starts no node.
func Require4(t testing.TB) {
	t.Helper()
	skipForeign(t)
	in, err := findInstallation("")
	check(t, err)
	switch {
	case in.version.Major() >= 4:
	case os.Getenv(InstallVariable) != "":
		t.Skipf("the test needs RabbitMQ 4, and %s chooses %s", InstallVariable, in.version)
	default:
		Missing(t, "the test needs RabbitMQ 4, and only %s is installed (%s)", in.version, sources)
	}
}

func skipForeign(t testing.TB) {
	t.Helper()
	Integration(t)
	if os.Getenv(URLVariable) != "" {
		t.Skipf("%s is set, and the test needs a broker that it can control", URLVariable)
	}
}

// sharedNode returns the shared node for o's Version and Config, and starts it on first use.
func sharedNode(t testing.TB, o Options) *Node {
	t.Helper()
	skipForeign(t)
	install, err := findInstallation(o.Version)
	check(t, err)
	// A quorum queue syncs its log for each operation. While other tests write to the disk, one sync
	// can take 200 ms instead of 1 ms. A benchmark must include the cost of the disk.
	_, benchmark := t.(*testing.B)
	if !benchmark {
		o.tempParent = memoryDir()
	}
	start, _ := shared.LoadOrStore(sharedKey{install, o.Config, benchmark},
		sync.OnceValues(func() (*Node, error) { return startShared(context.Background(), o) }))
	n, err := start.(func() (*Node, error))()
	check(t, err)
	return n
}

// Private starts a node for t alone and stops it when t ends. It calls [Missing] if RabbitMQ is not
// installed.
func Private(t testing.TB, o Options) *Node {
	t.Helper()
	Integration(t)
	n, err := Start(t.Context(), o)
	check(t, err)
	t.Cleanup(func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func check(t testing.TB, err error) {
	t.Helper()
	switch {
	case err == nil:
	case errors.Is(err, ErrNotInstalled):
		Missing(t, "%v", err)
	default:
		t.Fatal(err)
	}
}

// Missing ends t because a required program is not installed. It skips t, or fails it when CI=true,
// where a skip would go unnoticed.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf(format+": run scripts/install-deps.sh", args...)
	} else {
		t.Skipf(format+": scripts/install-deps.sh installs it", args...)
	}
}

// Program returns the path of a program that t needs. It calls [Missing] if the program is not
// installed.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "%s is missing", name)
	}
	return path
}

// File returns the absolute path of name, which is relative to the repository root.
func File(t testing.TB, name string) string {
	t.Helper()
	root, err := Root()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(root, filepath.FromSlash(name))
}

// Root returns the root folder of this repository, which has the main module.
func Root() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "cmd", "magne-actors")); err == nil {
			return dir, nil
		}
	}
	return "", errors.Join(errors.New("testenv: the working directory is not inside the repository"), err)
}

// M runs the tests of a binary and then stops the nodes that they shared.
type M struct{ tests interface{ Run() int } }

// Main wraps a *testing.M for use in TestMain. Either pass the result of its Run method to os.Exit,
// or pass the wrapper itself to goleak.VerifyTestMain.
func Main(m interface{ Run() int }) M { return M{tests: m} }

// Run runs the tests, stops the shared nodes and returns the exit code. If tests have failed, it first
// prints the nodes' internal errors, because a broken node fails every test that uses it afterwards.
func (m M) Run() int {
	code := m.tests.Run()
	for _, start := range shared.Range {
		n, err := start.(func() (*Node, error))()
		if err != nil {
			continue // the tests that asked for this node have already reported the error
		}
		if code != 0 {
			if text := n.InternalErrors(); text != "" {
				fmt.Fprintf(os.Stderr, "testenv: the shared RabbitMQ %s logged internal errors, which may have failed the tests:\n%s", n.Version, text)
			}
		}
		if err := n.Stop(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = max(code, 1)
		}
	}
	return code
}

// Name returns a name for a queue or an exchange that is readable, and unique
// over tests, runs and machines that share a broker. The prefix is "test.".
func Name(t testing.TB) string {
	t.Helper()
	test := strings.Map(func(r rune) rune {
		if r == '/' || r == ' ' || r == '#' {
			return '.'
		}
		return r
	}, t.Name())
	return fmt.Sprintf("test.%s.%d.%d", test, os.Getpid(), time.Now().UnixNano())
}
