package actors

import (
	"flag"
	"os"
	"testing"

	cmap "github.com/orcaman/concurrent-map"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestMain(m *testing.M) {
	flag.Parse()
	// With the default, creating each actor system's empty maps takes a tenth of these tests' CPU time.
	// `make test-all` and the benchmarks keep the default, as programs that use the library do.
	if testenv.SkipsExtended() {
		cmap.SHARD_COUNT = 1
	}
	os.Exit(m.Run())
}
