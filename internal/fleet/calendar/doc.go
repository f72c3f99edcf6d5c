// Package calendar computes when a schedule is due. It parses cron expressions and intervals, and
// decides how to handle missed runs and jumps of the clock.
//
// It has no clock, goroutine or lock, and nothing to close. The caller passes the current time, so
// two leaders reach the same result and tests need not wait. Time zones come from the machine, or
// from time/tzdata in a program that imports it.
package calendar
