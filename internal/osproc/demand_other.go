//go:build !linux || portable

package osproc

import "time"

// CPUDemand returns false, because only Linux reports how long a process has waited for a CPU.
func CPUDemand(int) (demand time.Duration, ok bool) { return 0, false }
