// Package calendar says when a schedule is due: it reads cron expressions and intervals, and
// decides what to do about times that were missed, and about a clock that was set.
//
// It has no clock, goroutine or lock, and nothing to close. The caller says what time it is, so
// two leaders come to the same answer and a test needs no waiting. Zones are those of the
// machine, or those of time/tzdata in a program that imports it.
package calendar
