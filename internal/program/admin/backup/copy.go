package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/filesys"
	"github.com/magne-actors/magne-actors/internal/program/storage"
)

// stepBytes is how much is written between two syncs. On the same disk, the instance's own syncs may have to wait
// for all that a backup has not synced.
const stepBytes = 1 << 20

// copier writes the files of one backup.
type copier struct {
	dir           string
	copied, total int64
	progress      func(copied, total int64)
}

// copyAll copies the job store first, because its write-ahead log grows until that is done.
func (c *copier) copyAll(ctx context.Context, m *moment, from Source) error {
	if m.store != nil {
		if err := c.copyStore(ctx, m.store); err != nil {
			return err
		}
		if err := c.copyStoreID(ctx, filepath.Dir(from.Store)); err != nil {
			return err
		}
	}
	if err := c.create(".gitignore", "*\n"); err != nil {
		return err
	}
	return m.broker.CopyTo(c.dir, func(to *os.File, from io.Reader) error { return c.copy(ctx, to, from) })
}

func (c *copier) copyStore(ctx context.Context, s *database.Snapshot) error {
	err := c.withFile(storage.StoreName, func(to *os.File) error {
		return s.CopyTo(to, stepBytes, func(bytes int64) error { return c.endStep(ctx, to, bytes) })
	})
	s.Close()
	if err != nil {
		return err
	}
	if err := database.CheckCopy(ctx, filepath.Join(c.dir, storage.StoreName)); err != nil {
		return err
	}
	// If the backup is copied over an old data directory, this replaces a log that would corrupt the restored store.
	return c.create(storage.StoreName+"-wal", "")
}

// copyStoreID copies the file by which an instance notices that its job store was lost, if there is one.
func (c *copier) copyStoreID(ctx context.Context, dir string) error {
	from, err := os.Open(filepath.Join(dir, storage.StoreIDName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // it was opened for reading
	return c.withFile(storage.StoreIDName, func(to *os.File) error { return c.copy(ctx, to, from) })
}

func (c *copier) create(name, text string) error {
	return c.withFile(name, func(f *os.File) error {
		_, err := f.WriteString(text)
		return err
	})
}

// withFile creates a file, calls write, and syncs the file.
func (c *copier) withFile(name string, write func(*os.File) error) error {
	f, err := os.OpenFile(filepath.Join(c.dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (c *copier) copy(ctx context.Context, to *os.File, from io.Reader) error {
	for {
		n, err := io.Copy(to, io.LimitReader(from, stepBytes))
		if err != nil || n == 0 {
			return err
		}
		if err := c.endStep(ctx, to, n); err != nil {
			return err
		}
	}
}

// endStep syncs the file, and then leaves the disk to the instance for as long as that has taken.
func (c *copier) endStep(ctx context.Context, written *os.File, bytes int64) error {
	began := time.Now()
	if err := written.Sync(); err != nil {
		return err
	}
	select {
	case <-time.After(time.Since(began)):
	case <-ctx.Done():
	}
	c.copied = min(c.copied+bytes, c.total)
	c.progress(c.copied, c.total)
	return ctx.Err()
}

// createAtomically calls fill with a hidden directory beside dir, and then renames that to dir.
func createAtomically(ctx context.Context, dir string, fill func(partial string) error) (err error) {
	written, err := os.MkdirTemp(filepath.Dir(dir), ".incomplete-backup-")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(written))
		}
	}()
	if err := fill(written); err != nil {
		return err
	}
	if err := errors.Join(syncDir(written), ctx.Err()); err != nil {
		return err
	}
	if err := os.Rename(written, dir); err != nil {
		return err
	}
	written = dir
	return syncDir(filepath.Dir(dir))
}

func syncDir(dir string) error { return unlessUnsupported(filesys.SyncDir(filesys.OS{}, dir)) }

// unlessUnsupported ignores the errors with which some network and FUSE file systems refuse to sync a directory.
func unlessUnsupported(err error) error {
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOTSUP) || errors.Is(err, syscall.EOPNOTSUPP) {
		return nil
	}
	return err
}
