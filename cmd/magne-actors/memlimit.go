package main

import (
	"math"
	"os"
	"runtime/debug"

	cgroup "github.com/KimMachineGun/automemlimit/memlimit"
)

// setMemoryLimit derives Go's soft memory limit from the limits of the cgroup and of `ulimit -d`, unless the user
// has tuned the garbage collector. Without a limit, the heap grows to twice its live size, even if the container is
// then killed.
func setMemoryLimit() {
	if os.Getenv("GOMEMLIMIT") != "" || os.Getenv("GOGC") != "" {
		return
	}
	container, err := cgroup.FromCgroup()
	if err != nil { // there is no cgroup, or it has no limit
		container = math.MaxUint64
	}
	debug.SetMemoryLimit(softLimit(container, dataLimit()))
}

// softLimit leaves half of a container's memory to the worker processes, SQLite and the program's code. The
// limit on data also counts address space that is not in use, so the heap gets only a third of that. A heap whose
// live data needs more can still grow.
func softLimit(container, data uint64) int64 {
	return int64(min(container/2, data/3))
}
