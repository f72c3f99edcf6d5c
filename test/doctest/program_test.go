package doctest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// bin is the directory of this repository's programs; programs builds them.
var bin string

var programs = sync.OnceValue(func() error {
	if err := mainProgram(); err != nil {
		return err
	}
	out, err := exec.Command("go", "build", "-o", bin, "./examples/embed", "./examples/publish").CombinedOutput()
	if err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
})

// mainProgram builds only magne-actors.
var mainProgram = sync.OnceValue(func() error {
	_, err := instance.Build(context.Background(), bin)
	return err
})

// TestMain runs the tests in the root of the repository.
func TestMain(m *testing.M) { os.Exit(runIn(filepath.Join("..", ".."), m)) }

func runIn(root string, m *testing.M) int {
	err := os.Chdir(root)
	if err == nil {
		bin, err = os.MkdirTemp("", "magne-doctest-")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(bin) }()
	return testenv.Main(m).Run()
}

// needWorkerPrograms is for tests that check configurations, because the check looks for the programs
// that run the workers.
func needWorkerPrograms(t *testing.T) {
	t.Helper()
	testenv.Program(t, "python3")
	testenv.Program(t, "node")
}

// world is what a program of a test sees: a broker, a directory for sockets, and
// the programs of this repository in PATH.
type world struct {
	tmp, url string
	broker   []string // variables that say which broker a magne.yaml without one means
}

func newWorld(t *testing.T) *world {
	t.Helper()
	url := testenv.SharedNode(t).URL // not a foreign broker: the queues have everyday names
	if err := programs(); err != nil {
		t.Fatal(err)
	}
	return &world{tmp: t.TempDir(), url: url, broker: []string{"MAGNE_BROKER_URL=" + url}}
}

// newEmbeddedWorld has no broker but the one that is embedded in the service.
func newEmbeddedWorld(t *testing.T) *world {
	t.Helper()
	testenv.Integration(t)
	if err := programs(); err != nil {
		t.Fatal(err)
	}
	address, tmp := instance.FreeAddress(t), t.TempDir() // 5672 may be taken, and stays free for others
	return &world{tmp: tmp, url: "amqp://guest:guest@" + address + "/", broker: []string{
		"MAGNE_BROKER_EMBEDDED_LISTEN=" + address, "MAGNE_BROKER_EMBEDDED_DIR=" + filepath.Join(tmp, "magne-data"),
	}}
}

func (w *world) env() []string {
	return append(append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "GOBIN="+bin,
		"AMQP_URL="+w.url, "XDG_RUNTIME_DIR="+w.tmp, "TMPDIR="+w.tmp), w.broker...)
}

// run runs a program to its end, which must be a success, and returns what it
// has printed.
func (w *world) run(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, w.path(name), args...)
	cmd.Env = w.env()
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, stdout.Bytes(), stderr.Bytes())
	}
	return stdout.String()
}

// path is that of a program of ours, or its name.
func (w *world) path(name string) string {
	if p := filepath.Join(bin, name); isFile(p) {
		return p
	}
	return name
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// start starts a program, and has it killed when t ends if it was not stopped.
func (w *world) start(t *testing.T, name string, args ...string) *instance.Process {
	t.Helper()
	cmd := exec.Command(w.path(name), args...)
	cmd.Env = w.env()
	return instance.Follow(t, cmd)
}
