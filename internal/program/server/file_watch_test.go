package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchWaitsUntilTheFileIsComplete(t *testing.T) {
	file := filepath.Join(t.TempDir(), "magne.yaml")
	synctest.Test(t, func(t *testing.T) {
		var changed <-chan struct{}
		write := func(size int) {
			if err := os.WriteFile(file, []byte(strings.Repeat("#", size)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		reportedAfter := func(d time.Duration, want bool, what string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := len(changed) == 1; got != want {
				t.Fatalf("%s: got a report %v, want %v", what, got, want)
			} else if got {
				<-changed
			}
		}
		write(1)
		changed = WatchFile(t.Context(), file)
		reportedAfter(time.Minute, false, "no change")
		for size := 2; size < 9; size++ {
			write(size)
			reportedAfter(watchPoll*3/4, false, "a file that is being written")
		}
		reportedAfter(2*watchPoll, true, "the complete file")
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		reportedAfter(time.Minute, false, "a missing file")
		write(20)
		reportedAfter(2*watchPoll, true, "a file that is back")
		reportedAfter(time.Minute, false, "no further change")
	})
}
