package actors

import (
	"flag"
	"os"
	"testing"

	cmap "github.com/orcaman/concurrent-map"
)

func TestMain(m *testing.M) {
	flag.Parse()
	// With the default, creating each actor system's empty maps takes a tenth of these tests' CPU time.
	// The full tests and the benchmarks keep the default, as programs that use the library do.
	if testing.Short() {
		cmap.SHARD_COUNT = 1
	}
	os.Exit(m.Run())
}
