package faults

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// workerPool is a pool whose worker must be started anew when the machine is short of
// something.
const workerPool = `  worker:
    queue: magne.worker
    mode: process
    process: {command: [sh, -c, 'echo "{\"t\":\"hello\",\"proto\":1}" >&4; while read -r line <&3; do :; done']}
`

// systemFaults are about what the machine gives to the instance.
func systemFaults() []Fault {
	return []Fault{{
		Name: "descriptors-used-up", Title: "the instance can open no file more, and loses a worker process, for 4 s",
		anywhere: true, lasts: 4 * time.Second, keeps: true,
		inject: func(ctx context.Context, r *rig) error {
			pid, err := r.addWorker(ctx)
			if err == nil {
				err = r.in.limitFiles("0")
			}
			if err == nil {
				err = kill(pid)
			}
			return err
		},
		heal: func(_ context.Context, r *rig) error { return r.in.limitFiles("1024") },
	}}
}

func kill(pid int) error {
	p, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return p.Kill()
}

// addWorker adds workerPool to the instance and returns the pid of its process.
func (r *rig) addWorker(ctx context.Context) (pid int, err error) {
	file := filepath.Join(r.in.dir, "magne.yaml")
	text, err := os.ReadFile(file)
	if err == nil && !strings.Contains(string(text), workerPool) { // a soak comes here again
		err = os.WriteFile(file, append(text, workerPool...), 0o600)
	}
	if err != nil {
		return 0, err
	}
	if _, err := r.in.client.Do(ctx, control.Order{Verb: "reload"}); err != nil {
		return 0, err
	}
	err = r.until(ctx, "up with a worker process", func() bool {
		root, err := r.in.client.Tree(ctx)
		if err != nil {
			return false
		}
		n := instance.Find(root, "worker/1")
		if n == nil || n.PID == nil || n.State != "up" {
			return false
		}
		pid = *n.PID
		return true
	})
	return pid, err
}

// limitFiles sets how many files the instance may have open. Those that it has stay.
func (in *app) limitFiles(most string) error {
	out, err := exec.Command("prlimit", "--pid", strconv.Itoa(in.cmd.Process.Pid), "--nofile="+most+":").CombinedOutput()
	if err != nil {
		return fmt.Errorf("prlimit: %w: %s", err, out)
	}
	return nil
}
