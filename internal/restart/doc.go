// Package restart decides when to retry something that has failed, and when to give up. A [Window]
// limits the number of restarts in a period, like OTP's restart intensity. A [Series] is a capped
// exponential backoff with jitter that resets after a period without failures. A [Breaker] is a
// circuit breaker that limits how many identical things start concurrently.
//
// All three are plain values with no clock, timer, goroutine or lock. The caller passes in the time
// and the random numbers, so the results are deterministic. They are not safe for concurrent use.
//
// Property tests check these guarantees: a Window never allows more restarts than its intensity in
// any period, and its memory does not grow; a delay is never negative and stays within
// [Backoff.Bounds]; an open Breaker never allows two concurrent starts.
package restart
