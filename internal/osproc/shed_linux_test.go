package osproc

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOnlyWhatTheFileHasIsShed(t *testing.T) {
	var smaps strings.Builder
	for i, m := range []struct {
		rights, file    string
		anonymous, swap int
	}{
		{"r-xp", "/a b", 0, 0},
		{"r--p", "/a b", 10, 0},
		{"r--p", "/a b", 0, 4},
		{"rw-p", "/a b", 0, 0},
		{"r-xp", "/lib/a b", 0, 0},
		{"r--p", "", 0, 0},
		{"r--p", "/a b", 0, 0},
	} {
		fmt.Fprintf(&smaps, "%x-%x %s 00000000 fe:00 99    %s\nRss:  64 kB\nAnonymous:  %d kB\nSwap:  %d kB\nVmFlags: rd mr\n", i<<12, (i+1)<<12, m.rights, m.file, m.anonymous, m.swap)
	}
	if diff := cmp.Diff([][2]uintptr{{0, 0x1000}, {0x6000, 0x7000}}, unchanged(smaps.String(), "/a b")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestShed: this program finds itself, and goes on without what it has shed.
func TestShed(t *testing.T) {
	smaps, err := os.ReadFile("/proc/self/smaps")
	program, err2 := os.Executable()
	if err != nil || err2 != nil || len(unchanged(string(smaps), program)) == 0 {
		t.Errorf("%s is not among the mappings: %v, %v", program, err, err2)
	}
	Shed()
}
