package instance

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// binary caches the magne-actors executable, which the first test that needs it builds. It is a
// package variable because all tests of a test binary share it.
var binary struct {
	once sync.Once
	dir  string
	path string
	err  error
}

// Main runs the tests, cleans up the shared binary and brokers, and returns the exit code. Unless
// -parallel is given, it runs at least four tests in parallel, because many wait for the program's
// timers.
func Main(m *testing.M) int {
	flag.Parse()
	chosen := false
	flag.Visit(func(f *flag.Flag) { chosen = chosen || f.Name == "test.parallel" })
	if !chosen && runtime.GOMAXPROCS(0) < 4 {
		_ = flag.Set("test.parallel", "4")
	}
	// Under nohup SIGHUP is ignored, and the programs under test would inherit that. Installing a
	// handler here gives them the default action instead.
	if signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	code := testenv.Main(m).Run()
	if binary.dir != "" {
		if err := os.RemoveAll(binary.dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = max(code, 1)
		}
	}
	return code
}

// Program returns the path of the magne-actors binary. The first call builds it, with the race
// detector if the test uses it, and blocks until the build is done. Under -short it skips t, unless
// the test has called [Smoke].
func Program(t testing.TB) string {
	t.Helper()
	skipUnlessSmoke(t)
	binary.once.Do(func() {
		if binary.dir, binary.err = os.MkdirTemp("", "magne-test-"); binary.err != nil { //nolint:usetesting // the directory outlives this test
			return
		}
		var flags []string
		if Race {
			flags = append(flags, "-race")
		}
		binary.path, binary.err = Build(context.Background(), binary.dir, flags...)
	})
	if binary.err != nil {
		t.Fatal(binary.err)
	}
	return binary.path
}

// Build builds magne-actors into dir, passing flags to the go command, and returns the binary's path.
func Build(ctx context.Context, dir string, flags ...string) (string, error) {
	path := filepath.Join(dir, "magne-actors")
	root, err := testenv.Root() // build in the main module: the module test/ lacks the dependencies of cmd
	if err != nil {
		return "", err
	}
	// Unlike `go build`, `go run` keeps the linked program in the build cache, which saves each package
	// of tests 2 s of CPU time. With -exec it runs `cp PROGRAM path` instead of the program.
	args := append([]string{"run", "-C", root, "-exec=cp"}, flags...)
	out, err := exec.CommandContext(ctx, "go", append(args, "./cmd/magne-actors", path)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("instance: build magne-actors: %w\n%s", err, out)
	}
	return path, nil
}
