package e2e_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Neither tasks nor the shutdown wait for the log's reader, whether it is stuck or has exited.
func TestALogThatNobodyReads(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"run", "run with copies", "broker"} {
		for _, reader := range []string{"stalled", "gone"} {
			t.Run(program+" "+reader, func(t *testing.T) {
				t.Parallel()
				s := instance.Setup{Pools: "p: {queue: work, tasks: {hello: {builtin: echo}, fail: {builtin: fail}}}"}
				if strings.HasSuffix(program, "copies") {
					s.Top = "processes: 2"
				}
				a := s.Write(t)
				log := fullPipe(t, filepath.Join(a.Dir, "log"))
				word, _, _ := strings.Cut(program, " ")
				cmd := instance.Prepare(a.Dir, "sh", "-c", `exec "$0" "$@" 2>log`, instance.Program(t), word, "-c", a.Config)
				a.Process = instance.Follow(t, cmd)
				if reader == "gone" {
					testenv.Eventually(t, "it has its log", func() (bool, any) {
						target, err := os.Readlink(filepath.Join("/proc", strconv.Itoa(cmd.Process.Pid), "fd/2"))
						return strings.HasSuffix(target, "/log"), err
					})
					_ = log.Close()
				}
				if word == "run" {
					a.Healthy()
					instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", "20", "fail").Want(t, 0)
					instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", "20", "hello").Want(t, 0)
				} else {
					testenv.Eventually(t, "it answers", func() (bool, any) {
						r := instance.CommandIn(t, a.Dir, nil, nil, "broker", "status", "--dir", a.Data())
						return r.Code == 0, r.Stderr
					})
				}
				begun := time.Now()
				a.Stop()
				t.Logf("ended %v after the signal", time.Since(begun))
			})
		}
	}
}

// fullPipe makes a named pipe that takes nothing more, and holds it open.
func fullPipe(t *testing.T, path string) *os.File {
	t.Helper()
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if err := f.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := f.Write(make([]byte, 4096)); errors.Is(err, os.ErrDeadlineExceeded) {
			return f
		} else if err != nil {
			t.Fatal(err)
		}
	}
}
