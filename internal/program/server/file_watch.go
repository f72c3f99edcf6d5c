package server

import (
	"context"
	"os"
	"time"

	"github.com/magne-actors/magne-actors/internal/chans"
)

// watchPoll is how often the file is checked. A change is reported when two checks in a row agree, so that a file
// that is written in several steps is not read in between.
const watchPoll = 500 * time.Millisecond

// WatchFile reports changes of a configuration file until ctx ends: when it is written, replaced, or
// reached through a symbolic link that now points elsewhere, as Kubernetes does for a ConfigMap.
// Changes that happen before the last one was received are reported as one. A file that is missing
// is reported when it is back. WatchFile does not block.
func WatchFile(ctx context.Context, file string) <-chan struct{} {
	last, _ := os.Stat(file) // if it is missing, its creation is a change
	changed := make(chan struct{}, 1)
	// Goroutines: one that ends with ctx.
	go pollFile(ctx, file, last, changed)
	return changed
}

// pollFile checks the file at intervals, because the system sends no events for a network file system, or for
// the target of a link into another folder.
func pollFile(ctx context.Context, file string, reported os.FileInfo, changed chan<- struct{}) {
	for seen := reported; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(watchPoll):
		}
		now, _ := os.Stat(file) // nil while it is missing
		if sameVersion(seen, now) && !sameVersion(reported, now) {
			reported = now
			chans.Notify(changed)
		}
		seen = now
	}
}

// sameVersion reports whether two results of os.Stat describe the same version of the same file.
// It is false if either is nil.
func sameVersion(before, now os.FileInfo) bool {
	return before != nil && now != nil && os.SameFile(before, now) && before.ModTime().Equal(now.ModTime()) && before.Size() == now.Size()
}
