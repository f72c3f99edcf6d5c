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

// binary is magne-actors as the first test that needs it has built it. It is the one
// variable of the package: tests of one binary have nothing else in common.
var binary struct {
	once sync.Once
	dir  string
	path string
	err  error
}

// Main runs the tests of a binary, four at once at least, because they wait for others
// most of the time, and removes what they shared. It returns the exit code.
func Main(m *testing.M) int {
	flag.Parse()
	chosen := false
	flag.Visit(func(f *flag.Flag) { chosen = chosen || f.Name == "test.parallel" })
	if !chosen && runtime.GOMAXPROCS(0) < 4 {
		_ = flag.Set("test.parallel", "4")
	}
	// Under nohup SIGHUP is ignored, and the programs under test would inherit that. A signal
	// that has a handler here has its default action there.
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

// Program returns the path of magne-actors. The first call builds it, with the race
// detector if the test has it, and blocks for as long as the compiler takes.
func Program(t testing.TB) string {
	t.Helper()
	binary.once.Do(func() {
		if binary.dir, binary.err = os.MkdirTemp("", "magne-test-"); binary.err != nil { //nolint:usetesting // it outlives the test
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

// Build builds magne-actors into dir, with further flags of `go build`, and returns
// its path. It blocks for as long as the compiler takes.
func Build(ctx context.Context, dir string, flags ...string) (string, error) {
	path := filepath.Join(dir, "magne-actors")
	root, err := testenv.Root() // the module of the whole-program tests lacks the dependencies of cmd
	if err != nil {
		return "", err
	}
	args := append([]string{"build", "-C", root, "-o", path}, flags...)
	out, err := exec.CommandContext(ctx, "go", append(args, "github.com/magne-actors/magne-actors/cmd/magne-actors")...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("instance: build magne-actors: %w\n%s", err, out)
	}
	return path, nil
}
