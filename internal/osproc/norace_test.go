//go:build !race

package osproc_test

// raceEnabled reports whether the race detector is on, which causes extra allocations.
const raceEnabled = false
