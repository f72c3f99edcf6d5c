package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	sending "github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// backupConfig has a pool that runs jobs with records, and one that is paused to hold a backlog.
const backupConfig = `version: 1
broker: {embedded: {listen: %q}}
control: {socket: ./magne.sock}
pools:
  work: {store: true, workers: 32, tasks: {echo: {builtin: echo}}}
  backlog: {tasks: {echo: {builtin: echo}}}
`

// backupFixture is a running instance and a sender.
type backupFixture struct {
	dir, binary string
	run         *exec.Cmd
	sender      *sending.Publisher
	backups     int
}

func newBackupFixture(ctx context.Context) (f *backupFixture, err error) {
	f = new(backupFixture)
	if f.dir, err = os.MkdirTemp("", "magne-backup-"); err != nil {
		return nil, err
	}
	if err := f.start(ctx); err != nil {
		f.close(ctx)
		return nil, err
	}
	return f, nil
}

func (f *backupFixture) start(ctx context.Context) (err error) {
	if f.binary, err = buildActors(ctx, f.dir); err != nil {
		return err
	}
	address, err := testenv.FreeAddress()
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(f.dir, "magne.yaml"), fmt.Appendf(nil, backupConfig, address), 0o600); err != nil {
		return err
	}
	run := f.command(ctx, "run")
	if err := run.Start(); err != nil {
		return err
	}
	f.run = run
	deadline := time.Now().Add(bootLimit)
	for f.command(ctx, "status").Run() != nil || f.command(ctx, "pause", "backlog").Run() != nil {
		if time.Now().After(deadline) || ctx.Err() != nil {
			return fmt.Errorf("the instance is not healthy after %v", bootLimit)
		}
		<-time.After(50 * time.Millisecond)
	}
	f.sender, err = sending.New(sending.Options{Dialer: amqp.Dialer{URL: "amqp://guest:guest@" + address + "/"}})
	return err
}

func (f *backupFixture) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, f.binary, args...)
	cmd.Dir = f.dir
	return cmd
}

func (f *backupFixture) close(ctx context.Context) {
	if f.sender != nil {
		_ = f.sender.Close(ctx) // all sends have returned
	}
	if f.run != nil {
		_ = f.run.Process.Kill() // its data is deleted next
		_ = f.run.Wait()
	}
	_ = os.RemoveAll(f.dir) // a leftover temporary directory is harmless
}

// fill sends jobs of 2 KB until the job store has half of total, and the broker's log the rest.
func (f *backupFixture) fill(ctx context.Context, total int64) error {
	batch := slices.Repeat([]string{strings.Repeat("x", 2000)}, 500)
	for f.size("jobs.db") < total/2 {
		ids, err := magne.Job[string]{Name: "echo", Queue: "work"}.SendMany(ctx, f.sender, batch)
		if err != nil {
			return err
		}
		if _, err := magne.Wait[any](ctx, f.sender, ids[len(ids)-1]); err != nil {
			return err
		}
	}
	for f.size("jobs.db")+f.size("*.seg") < total {
		if _, err := (magne.Job[string]{Name: "echo", Queue: "backlog"}).SendMany(ctx, f.sender, batch); err != nil {
			return err
		}
	}
	return nil
}

func (f *backupFixture) size(pattern string) (sum int64) {
	names, _ := filepath.Glob(filepath.Join(f.dir, "magne-data", pattern)) // the pattern is valid
	for _, name := range names {
		if info, err := os.Stat(name); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

// sendDuring sends jobs while work runs, every second one with RecordQueued.
func (f *backupFixture) sendDuring(ctx context.Context, rate int, work func() error) (slowest slowestSends, err error) {
	var mu sync.Mutex
	send := func(due time.Time, recorded bool) {
		_, failed := magne.Job[int]{Name: "echo", Queue: "work", RecordQueued: recorded}.Send(ctx, f.sender, 1)
		waited := milliseconds(time.Since(due))
		mu.Lock()
		defer mu.Unlock()
		if recorded {
			slowest.RecordedMS = max(slowest.RecordedMS, waited)
		} else {
			slowest.PlainMS = max(slowest.PlainMS, waited)
		}
		err = errors.Join(err, failed)
	}
	done := make(chan error, 1)
	// Goroutines: one for work, and one for each send, so that a slow send delays no other. This function waits for all.
	go func() { done <- work() }()
	var sends sync.WaitGroup
	due := time.Now()
	for i := 0; ; i++ {
		at := due
		sends.Go(func() { send(at, i%2 == 1) })
		due = due.Add(time.Second / time.Duration(rate))
		select {
		case <-time.After(time.Until(due)):
		case failed := <-done:
			sends.Wait()
			return slowest, errors.Join(err, failed)
		}
	}
}

// backUp makes a backup on the disk that the instance uses. It stays until the end, because deleting it would
// delay the sends of the next run.
func (f *backupFixture) backUp(ctx context.Context) (backupRow, error) {
	var stdout, stderr bytes.Buffer
	f.backups++
	cmd := f.command(ctx, "backup", fmt.Sprint("copy", f.backups), "-o", "json")
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	begin := time.Now()
	if err := cmd.Start(); err != nil {
		return backupRow{}, err
	}
	peak, err := waitWithPeakMemory(cmd)
	if err != nil {
		return backupRow{}, fmt.Errorf("backup: %w\n%s", err, &stderr)
	}
	took := time.Since(begin)
	var result struct{ Bytes int64 }
	err = json.Unmarshal(stdout.Bytes(), &result)
	return backupRow{Scenario: backupArg, Megabytes: result.Bytes / 1e6, Seconds: took.Seconds(), PeakMegabytes: float64(peak) / 1e6}, err
}

// waitWithPeakMemory reads the peak from /proc, because that of getrusage includes the parent's memory. It is 0 on
// other systems than Linux.
func waitWithPeakMemory(cmd *exec.Cmd) (peak int64, err error) {
	ended := make(chan error, 1)
	// Goroutines: waits for the command, which ends with its context.
	go func() { ended <- cmd.Wait() }()
	for {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid)) // the process may have ended
		if now, err := parseHWM(string(status)); err == nil {
			peak = now
		}
		select {
		case err := <-ended:
			return peak, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}
