package gcballast

import (
	"os"
	"runtime"
)

// Size is the size of the ballast in bytes. That much extra garbage can accumulate between
// collections.
const Size = 32 << 20

// Load allocates the ballast and returns a function that releases it. It does nothing if GOGC or
// GOMEMLIMIT is set, because the user has then tuned the garbage collector.
func Load(getenv func(string) string) (drop func()) {
	if getenv("GOGC") != "" || getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	block := make([]byte, Size) // never scanned or touched, so it uses address space but no physical memory
	return func() { runtime.KeepAlive(block) }
}

// Program calls Load with the process's environment.
func Program() (drop func()) { return Load(os.Getenv) }
