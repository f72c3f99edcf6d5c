package testenv

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
)

// SeedVariable names the environment variable with the seed of randomized tests: a
// number, or "random". The default is 1, so that every run makes the same choices.
const SeedVariable = "MAGNE_TEST_SEED"

// Seed returns the seed that MAGNE_TEST_SEED selects. It prints a random one, so that the
// run can be repeated, and panics on an invalid value.
func Seed() uint64 { return seed() }

var seed = sync.OnceValue(func() uint64 {
	switch text := os.Getenv(SeedVariable); text {
	case "":
		return 1
	case "random":
		n := 1 + rand.Uint64N(1<<32)
		fmt.Fprintf(os.Stderr, "%s=%d\n", SeedVariable, n)
		return n
	default:
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			panic(fmt.Sprintf(`testenv: %s=%s: want a number or "random"`, SeedVariable, text))
		}
		return n
	}
})

// Rand returns a new generator that starts from [Seed]. Goroutines may share it; which
// of them gets which number then depends on scheduling.
func Rand() *rand.Rand { return rand.New(&lockedSource{source: rand.NewPCG(Seed(), 0)}) }

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
