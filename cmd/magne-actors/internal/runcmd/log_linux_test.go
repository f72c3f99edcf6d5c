package runcmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func TestALogFileGetsNoPrefixesOfTheJournal(t *testing.T) {
	var stderr syscall.Stat_t
	if err := syscall.Fstat(syscall.Stderr, &stderr); err != nil {
		t.Fatal(err)
	}
	t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", stderr.Dev, stderr.Ino))
	if !stderrIsJournal() {
		t.Fatal("got false from stderrIsJournal, want true")
	}
	file, err := os.Create(t.TempDir() + "/dramatiq.log")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	run := logging(&term.Env{Stdout: io.Discard, Stderr: file}, new("info"), func(_ context.Context, log *slog.Logger) error {
		log.Info("hello")
		return nil
	})
	if err := run(new(cobra.Command), nil); exit.Status(err) != 0 {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(file.Name()); !strings.HasPrefix(string(text), `{"time":`) {
		t.Errorf("got %q, %v, want a line of JSON", text, err)
	}
}
