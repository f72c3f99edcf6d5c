//go:build !linux

package memlimit

import "math"

func dataLimit() uint64 { return math.MaxUint64 }
