// Package credit has the flow control of a pool: when to accept another delivery (Watermark), which
// worker gets it (Balancer), how fast tasks finish (Pace), how long fair queuing defers a job
// (Spacing), and how the pools of a group divide their workers (SizeGroups).
//
// If one goroutine calls Add, the depth of a Watermark never exceeds High. A paused Watermark wakes
// its waiter once the depth has fallen to Low, however Add and Done interleave. A Balancer never
// overfills a worker's mailbox and always picks a least loaded worker, in amortized O(1) time.
//
// Nothing here starts a goroutine or does I/O.
package credit
