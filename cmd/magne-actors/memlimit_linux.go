package main

import (
	"math"
	"syscall"
)

// dataLimit returns the limit that `ulimit -d` has set, in bytes.
func dataLimit() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_DATA, &limit); err != nil {
		return math.MaxUint64
	}
	return limit.Cur
}
