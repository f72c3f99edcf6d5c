//go:build !unix

package store

import (
	"errors"
	"fmt"
	"io"
)

// lockDir always fails on this system. Without flock, nothing could stop two processes from using the
// same directory.
func lockDir(dir string) (io.Closer, error) {
	return nil, fmt.Errorf("store: lock %s: %w", dir, errors.ErrUnsupported)
}

func lockShared(dir string) (io.Closer, error) { return lockDir(dir) }
