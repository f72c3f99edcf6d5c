package main

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestMain(m *testing.M) {
	if os.Getenv("GO_FIRST") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// TestEachStart: each start runs its ten jobs and ends well. -count 10 makes a hundred.
func TestEachStart(t *testing.T) {
	for range 10 {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			start(t)
		})
	}
}

func start(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Dir = t.TempDir()
	cmd.Env = instance.Environment("GO_FIRST=1", "MAGNE_CONTROL_WEB_LISTEN="+instance.FreeAddress(t))
	out, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	hellos := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		log.WriteString(lines.Text() + "\n")
		if !strings.HasSuffix(lines.Text(), "hello Ada") {
			continue
		}
		hellos++
		if hellos == 10 {
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
		}
	}
	// The last job may run before its sender has the confirm. The signal then cancels that Send.
	if err := cmd.Wait(); hellos != 10 || err != nil && !strings.Contains(log.String(), "before the confirm: context canceled") {
		t.Fatalf("%d jobs, %v:\n%s", hellos, err, log.String())
	}
}
