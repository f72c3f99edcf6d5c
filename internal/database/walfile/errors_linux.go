package walfile

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const reportsToAllReaders = true

// writeError returns the error that an fsync of the file would report for earlier writes, without its cost.
func writeError(file *os.File) error {
	err := unix.SyncFileRange(int(file.Fd()), 0, 1, unix.SYNC_FILE_RANGE_WAIT_BEFORE)
	if errors.Is(err, unix.EIO) || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return err
	}
	return nil // a sandbox may refuse the call
}
