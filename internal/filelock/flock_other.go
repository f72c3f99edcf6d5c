//go:build !unix

package filelock

import (
	"errors"
	"os"
)

// Available reports whether this operating system has file locks.
const Available = false

func flock(*os.File, bool) error { return errors.ErrUnsupported }
