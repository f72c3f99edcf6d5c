//go:build !unix

package main

import "time"

// cpuTime is not implemented on this system. The zero never appears in a result, because peakRSS
// fails here too.
func cpuTime() time.Duration { return 0 }
