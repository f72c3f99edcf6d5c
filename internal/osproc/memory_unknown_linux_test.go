//go:build !portable

package osproc

import "testing"

func TestMemoryWithoutDetailsIsNotAddedUp(t *testing.T) {
	unknown := func(mib int64) memory { return parseMemory("", mib<<20) }
	known := parseMemory("rollup\nPss: 51200 kB\nPrivate_Clean: 0 kB\nPrivate_Dirty: 30720 kB\n", 200<<20)
	for name, c := range map[string]struct {
		others []memory
		want   int64
	}{
		"forked children":        {[]memory{unknown(200), unknown(200), unknown(200), unknown(200)}, 200},
		"a larger child":         {[]memory{unknown(200), unknown(900)}, 900},
		"one child with details": {[]memory{unknown(200), known}, 230},
	} {
		if got := treeMemory(unknown(200), c.others) >> 20; got != c.want {
			t.Errorf("%s: got %d MiB, want %d", name, got, c.want)
		}
	}
}
