// Package deduptest is the conformance test suite for implementations of dedup.Store.
//
// [Run] checks that:
//
//   - only one of several concurrent callers acquires a key;
//   - an expired lease passes to the next caller, with a larger token;
//   - a caller that has lost its lease can no longer change the key;
//   - a key that is done stays done.
package deduptest
