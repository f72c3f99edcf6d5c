package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/storage"
)

// spareBytes must stay free after a backup, because the instance may need the same disk.
const spareBytes = 64 << 20

// Result describes a backup. It is the JSON output of the command.
type Result struct {
	Dir       string    `json:"dir"`
	Time      time.Time `json:"time"` // the moment whose state it holds
	Bytes     int64     `json:"bytes"`
	BrokerDir string    `json:"broker_dir"`
	StoreFile string    `json:"store_file,omitempty"`
}

// Make copies the source into dir, which must not exist. It blocks until the copy is checked and synced, and leaves
// nothing behind if it fails or ctx ends. It calls progress after each MiB. Its errors have an exit status and advice.
func Make(ctx context.Context, from Source, dir string, progress func(copied, total int64)) (Result, error) {
	dir, err := checkTarget(dir)
	if err != nil {
		return Result{}, err
	}
	if from, err = from.locate(); err != nil {
		return Result{}, err
	}
	m, err := findMoment(ctx, from)
	if err != nil {
		return Result{}, explain(ctx, from, err)
	}
	defer m.close()
	if err := checkSource(ctx, from, m); err != nil {
		return Result{}, explain(ctx, from, err)
	}
	r := Result{Dir: dir, Time: m.time, Bytes: m.bytes(), BrokerDir: from.Broker, StoreFile: from.Store}
	if free, known := database.FreeSpace(filepath.Dir(dir)); known && free < r.Bytes+spareBytes {
		err := fmt.Errorf("no backup was made, because it needs %s and leaves %s free, but %s has only %s",
			display.BytesText(r.Bytes), display.BytesText(spareBytes), filepath.Dir(dir), display.BytesText(free))
		return Result{}, exit.Failed(exit.CodeError, err, adviceSpace)
	}
	err = createAtomically(ctx, dir, func(partial string) error {
		c := &copier{dir: partial, total: r.Bytes, progress: progress}
		return c.copyAll(ctx, m, from)
	})
	if err != nil {
		return Result{}, explain(ctx, from, err)
	}
	return r, nil
}

// checkTarget returns the absolute path of dir.
func checkTarget(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if _, err := os.Lstat(dir); err == nil {
		return "", exit.UsageError(fmt.Errorf("%s exists already", dir), "name a new directory for each backup, for example with the date in its name")
	}
	if _, err := os.Stat(filepath.Dir(dir)); err != nil { // it may be a volume that is not mounted
		return "", exit.UsageError(err, "create the directory that will hold the backup, or name another")
	}
	return dir, nil
}

func checkSource(ctx context.Context, s Source, m *moment) error {
	usesStore, err := m.broker.HasQueue(jobstore.Queue)
	if err != nil {
		return err
	}
	isRunning := embedded.InUse(s.Broker)
	if err := s.checkIsComplete(usesStore, isRunning, storage.LastStore(s.Broker)); err != nil || m.store == nil {
		return err
	}
	if isRunning && !m.store.IsWAL {
		return exit.UsageError(fmt.Errorf("no backup was made, because %s has no write-ahead log, so the program could not write to it meanwhile", s.Store),
			"stop the program first, or open the database with PRAGMA journal_mode = WAL")
	}
	return checkStoreID(ctx, s.Store, m.store)
}

// checkStoreID refuses a job store that has replaced a lost one. Its backups would soon replace the last good ones.
func checkStoreID(ctx context.Context, path string, s *database.Snapshot) error {
	var id string
	err := s.QueryRow(ctx, "SELECT id FROM magne_meta").Scan(&id)
	if err != nil && strings.Contains(err.Error(), "no such table") {
		return exit.UsageError(fmt.Errorf("%s is not a job store", path), "check store.url or --store")
	}
	if err != nil || filepath.Base(path) != storage.StoreName {
		return err
	}
	file := filepath.Join(filepath.Dir(path), storage.StoreIDName)
	if known, _ := os.ReadFile(file); len(known) > 0 && string(known) != id { // only the default job store has this file
		return exit.Failed(exit.CodeError, fmt.Errorf("no backup was made, because the job store %s was deleted or replaced", path),
			"restore an earlier backup; to keep the new store instead, delete %s", file)
	}
	return nil
}

const (
	adviceSpace = "free some space, or name a directory on another disk"
	adviceDisk  = "check the disks of the instance's data and of the backup, and the kernel's log; then run the command again"
)

// isIntact reports whether a job store passes a check.
func isIntact(ctx context.Context, path string) bool {
	s, err := database.OpenSnapshot(ctx, path)
	if err != nil {
		return false
	}
	defer s.Close()
	var result string
	return s.QueryRow(ctx, "PRAGMA quick_check(1)").Scan(&result) == nil && result == "ok"
}

// explain adds an exit status and advice to an error that has none.
func explain(ctx context.Context, from Source, err error) error {
	if _, explained := errors.AsType[*exit.StatusError](err); explained {
		return err
	}
	_, brokerIsDamaged := errors.AsType[*embedded.CorruptError](err)
	failed := fmt.Errorf("no backup was made: %w", err)
	switch {
	case ctx.Err() != nil:
		return exit.Failed(exit.CodeError, errors.New("no backup was made, because the command was interrupted"), "run it again")
	case hasChanged(err):
		return exit.Failed(exit.CodeTemporary, failed, "try again; this happens when the instance's disk fills up or it crashes during a backup")
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT), strings.Contains(err.Error(), "disk is full"):
		return exit.Failed(exit.CodeError, errors.New("no backup was made, because the disk is full"), adviceSpace)
	case errors.Is(err, syscall.EIO), dbfault.IsDiskFailure(err):
		return exit.Failed(exit.CodeError, failed, adviceDisk)
	case dbfault.IsDamaged(err) && isIntact(ctx, from.Store): // SQLite reports a failed read as damage
		return exit.Failed(exit.CodeError, errors.New("no backup was made, because the job store or its copy could not be read; the job store is intact"), adviceDisk)
	case brokerIsDamaged:
		return exit.Failed(exit.CodeError, failed, "keep your earlier backups; `magne-actors broker fsck` checks the broker's files once the instance has stopped")
	case dbfault.IsDamaged(err):
		return exit.Failed(exit.CodeError, fmt.Errorf("no backup was made of the job store: %w", err), "keep your earlier backups; `magne-actors doctor` checks the job store")
	}
	return exit.Failed(exit.CodeError, failed, "check that this user may read the instance's data and create the new directory")
}
