package osproc

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Shed gives back the pages of this program's file that it has read so far. Most of them only its
// start has needed, and the others come again from the page cache when they are used.
func Shed() {
	program, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}
	maps, _ := os.ReadFile("/proc/self/smaps") // or nothing is found
	for _, r := range unchanged(string(maps), program) {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, r[0], r[1]-r[0], unix.MADV_DONTNEED) // or they stay
	}
}

// unchanged are the ranges in which a file is mapped as it is. The loader has written to some that
// are read-only now, and so has a debugger: that would be lost.
func unchanged(smaps, file string) (ranges [][2]uintptr) {
	var at [2]uintptr // of the mapping whose lines these are; zero: it is none of those
	for line := range strings.Lines(smaps) {
		switch name, _, _ := strings.Cut(line, " "); {
		case !strings.HasSuffix(name, ":"):
			var rights string
			_, err := fmt.Sscanf(line, "%x-%x %s", &at[0], &at[1], &rights)
			if err != nil || strings.Contains(rights, "w") || !strings.HasSuffix(line, " "+file+"\n") {
				at = [2]uintptr{}
			}
		case (name == "Anonymous:" || name == "Swap:") && !strings.HasSuffix(line, " 0 kB\n"):
			at = [2]uintptr{}
		case name == "VmFlags:" && at[1] > 0: // its last line
			ranges = append(ranges, at)
		}
	}
	return ranges
}
