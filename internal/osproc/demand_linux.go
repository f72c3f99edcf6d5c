//go:build !portable

package osproc

import (
	"os"
	"path/filepath"
	"time"
)

// exitedWeight multiplies the CPU time of threads and processes that have exited. The kernel does not keep
// the time that they waited for a CPU, so CPUDemand assumes a heavily overloaded machine.
const exitedWeight = 20

// CPUDemand returns how long the threads of a process and of its descendants have run on a CPU or waited for
// one. Unlike CPU time, it stays high for a CPU-bound process on a saturated machine. It overestimates the part
// of those that have exited. ok is false if the process is gone or the kernel does not report the figures.
func CPUDemand(pid int) (demand time.Duration, ok bool) {
	demand, ok = ownDemand(pid)
	for _, id := range descendants(pid) {
		d, _ := ownDemand(id.pid) // if it has just exited, the next call counts it with its parent
		demand += d
	}
	return demand, ok
}

// ownDemand is CPUDemand without the descendants that are still running.
func ownDemand(pid int) (time.Duration, bool) {
	s, err := readStat(pid)
	if err != nil {
		return 0, false
	}
	var ran, waited time.Duration
	files, _ := filepath.Glob(procFile(pid, "task/*/schedstat")) // the pattern is valid
	for _, file := range files {
		data, _ := os.ReadFile(file) // empty if the thread has ended
		r, w := parseSchedstat(data)
		ran += r
		waited += w
	}
	exited := max(s.stat().CPU-ran, 0) + time.Duration(s.childTime)*tick
	return ran + waited + exitedWeight*exited, ran > 0
}
