package jobstore

import "testing"

func TestSingleJobsLeaveConnectionsForTheWriter(t *testing.T) {
	for connections, want := range map[int]int{0: 6, 1: 1, 2: 1, 4: 2, 8: 6, 50: 48} {
		if got := singleJobLimit(connections); got != want {
			t.Errorf("%d connections: got %d statements at a time, want %d", connections, got, want)
		}
	}
}
