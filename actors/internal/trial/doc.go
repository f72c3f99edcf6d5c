// Package trial decides when possible poison messages start: the jobs that were running in several
// crashes of the whole instance.
//
// The poison message that had started last before the crash goes first. It runs alone: the instance starts
// no other job, and waits for the running ones to end. A poison message passes its trial when it ends or has
// run for its time limit. The more poison messages have passed, the more are on trial together, so the next
// crash narrows them down. Every wait has a time limit, which doubles with each crash.
//
// The routers of all pools share one [Schedule]. It reads no clock and never blocks.
package trial
