package main

import (
	"math"
	"testing"
)

func TestSoftLimit(t *testing.T) {
	const none = math.MaxUint64
	if got := softLimit(512<<20, none); got != 256<<20 {
		t.Errorf("in a container: got %d", got)
	}
	if got := softLimit(none, 600<<20); got != 200<<20 {
		t.Errorf("with ulimit: got %d", got)
	}
	if got := softLimit(none, none); got < 1<<60 {
		t.Errorf("without a limit: got %d", got)
	}
}
