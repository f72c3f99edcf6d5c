//go:build linux

// Package inject delays goroutines at the sites that command delay has inserted. The product has it
// only in that command's overlay. test/README.md describes the variables that it reads.
package inject

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

const shortest = 50 * time.Microsecond

var (
	seed    = setting("DELAY_SEED", strconv.Atoi, rand.Int()) // a worker process may not inherit the variable
	percent = setting("DELAY_PERCENT", strconv.Atoi, 3)
	longest = setting("DELAY_MAX", time.ParseDuration, 20*time.Millisecond)
	period  = setting("DELAY_PERIOD", time.ParseDuration, 500*time.Millisecond)
	only    = strings.Fields(os.Getenv("DELAY_ONLY"))
	start   = nanotime()

	// visits has an entry for each slow site: a round in the upper half, and the visits during it in the lower.
	visits [1 << 16]atomic.Uint64
)

func setting[T any](name string, parse func(string) (T, error), otherwise T) T {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	value, err := parse(text)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s is not valid: %v. Use a value such as %v.\n", name, err, otherwise)
		os.Exit(2)
	}
	return value
}

// Site delays its caller if the site is slow in the current round. Each round lasts for one period.
func Site(id uint64, name string) {
	round := uint64((nanotime() - start) / int64(max(period, 1)))
	d := delay(id, name, round)
	if d == 0 {
		if rand.Uint32N(256) == 0 {
			runtime.Gosched()
		}
		return
	}
	count := &visits[id%uint64(len(visits))]
	if count.Load()>>32 != round {
		count.Store(round << 32)
	}
	// The first visits are always slow, and later ones ever more rarely, so that the program makes progress.
	if rand.Uint32N(uint32(count.Add(1))) < 6 {
		t := syscall.NsecToTimespec(int64(d))
		sleep(&t)
	}
}

// After is a site inside an expression, after value was read.
func After[T any](id uint64, name string, value T) T {
	Site(id, name)
	return value
}

// BeforeChild is called before a context cancels a child. It serves all contexts, so it counts as ten sites.
func BeforeChild() { Site(rand.Uint64N(10), "context") }

// delay returns the delay of a site in a round, or 0 if the site is not slow.
func delay(id uint64, name string, round uint64) time.Duration {
	for _, prefix := range only {
		if strings.HasPrefix(name, prefix) {
			return longest
		}
	}
	hash := mix(mix(uint64(seed)+round<<32) ^ id)
	if len(only) > 0 || int(hash%100) >= percent {
		return 0
	}
	// The square root favours long delays, because short ones also happen by themselves.
	exponent := math.Sqrt(float64(hash>>40) / (1 << 24))
	return time.Duration(float64(shortest) * math.Pow(float64(longest)/float64(shortest), exponent))
}

// mix is the hash function of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// sleep takes real time, also in a synctest bubble. time.Sleep would move the bubble's clock, and
// would hang if another goroutine waited for a mutex that the caller holds.
//
//go:nosplit
//go:norace
func sleep(t *syscall.Timespec) {
	entersyscallblock() // gives the processor to other goroutines at once
	_, _, _ = syscall.RawSyscall(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(t)), 0, 0)
	exitsyscall()
}

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// nanotime is the real clock, also in a synctest bubble.
//
//go:linkname nanotime runtime.nanotime
func nanotime() int64
