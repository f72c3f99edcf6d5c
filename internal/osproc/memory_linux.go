//go:build !portable

package osproc

import (
	"fmt"
	"os"
	"strings"
)

// TreeRSS returns the resident memory of the process and its descendants in bytes. On Linux, pages that they
// share, as after a fork, are counted once.
func (p *Proc) TreeRSS() (int64, error) {
	s, err := p.Stat()
	if err != nil {
		return 0, err
	}
	var others []memory
	for _, id := range descendants(p.pid) {
		if s, err := readStat(id.pid); err == nil {
			others = append(others, readMemory(id.pid, s.rss*pageSize()))
		}
	}
	if len(others) == 0 { // reading the details takes longer, the more memory a process has
		return s.RSS, nil
	}
	return treeMemory(readMemory(p.pid, s.RSS), others), nil
}

// memory is the resident memory of a process in bytes.
type memory struct {
	all          int64
	private      int64 // the pages that no other process has
	proportional int64 // each page divided by the number of processes that have it
}

// treeMemory returns the largest of three sizes, none of which counts a page twice. The first misses the pages
// that only descendants share. The second misses part of those that are shared with other workers. The third is
// that of the largest process, for when the details are unknown.
func treeMemory(root memory, others []memory) int64 {
	withPrivate := root.all
	proportional := root.proportional
	largest := root.all
	for _, m := range others {
		largest = max(largest, m.all)
		withPrivate += m.private
		proportional += m.proportional
	}
	return max(withPrivate, proportional, largest)
}

func readMemory(pid int, rss int64) memory {
	data, _ := os.ReadFile(procFile(pid, "smaps_rollup")) // for another user's process, this needs CAP_SYS_PTRACE
	return parseMemory(string(data), rss)
}

// parseMemory parses the text of smaps_rollup. Without it, any page may be shared, so none is added to a sum.
func parseMemory(details string, rss int64) memory {
	field := func(name string) (bytes int64, found bool) {
		_, rest, _ := strings.Cut(details, "\n"+name+":")
		_, err := fmt.Sscan(rest, &bytes)
		return bytes << 10, err == nil
	}
	proportional, found := field("Pss")
	if !found {
		return memory{all: rss}
	}
	clean, _ := field("Private_Clean")
	dirty, _ := field("Private_Dirty")
	return memory{rss, clean + dirty, proportional}
}
