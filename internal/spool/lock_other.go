//go:build !unix

package spool

import (
	"errors"
	"os"
)

// lock always fails, because without flock two processes could write to the same segment.
func lock(*os.File) error { return errors.ErrUnsupported }

func isFull(error) bool { return false }
