package testenv

import (
	"os"
	"testing"
)

// This file decides which make target runs a test. scripts/gotest counts the skipped tests by the
// words "`make TARGET` runs it".

const skippedInShort = "slow or needs a server: `make test-all` runs it"

// Slow skips t under -short, which `make test` uses. `make test-all` and CI run it. It is for
// tests that take more than a few seconds.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip(skippedInShort)
	}
}

// Integration skips t under -short, because it needs a server or a package that only `make test-all`
// installs. The functions that provide these call it themselves. Benchmarks are not skipped: for
// them, -short selects smaller sizes.
func Integration(t testing.TB) {
	t.Helper()
	if _, benchmark := t.(*testing.B); testing.Short() && !benchmark {
		t.Skip(skippedInShort)
	}
}

// SkipsExtended reports whether this run leaves out the extended tests. .ci/run sets the variable, which
// has no prefix MAGNE_ because the program reads such variables.
func SkipsExtended() bool { return testing.Short() || os.Getenv("TEST_SUBSET") == "ci" }

// Extended skips t under -short and in .ci/run. `make test-all`, `make check-release` and a plain
// `go test` run it. It is for further cases of something that CI tests.
func Extended(t testing.TB) {
	t.Helper()
	Slow(t)
	if SkipsExtended() {
		t.Skip("an extended test: `make check-release` runs it")
	}
}
