// Package align makes periodic work run at the same instants, so that an idle process wakes up less often.
// Each separate wake-up of the Go runtime costs about six context switches.
//
// The instants are the multiples of an interval by the wall clock. Choose intervals that are multiples of
// 250 ms. No wait is longer than its interval, even if the clock jumps, but the first one is usually shorter.
//
// All machines have the same instants. Work that uses a shared server must therefore use [Within], or add a
// random offset to the time that it passes to [Until].
//
// Nothing blocks, and nothing needs to be closed. Test its users with testing/synctest.
package align
