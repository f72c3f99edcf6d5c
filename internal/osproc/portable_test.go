//go:build portable

package osproc_test

// portable reports that the tests use the POSIX implementation instead of the Linux one.
const portable = true
