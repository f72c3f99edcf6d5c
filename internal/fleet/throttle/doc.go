// Package throttle enforces rate and concurrency limits across the instances of a fleet, without
// a message for each task.
//
// A [Limit] is divided into permits, which the stored format calls parts. A permit of Running is in
// use while a task runs. A permit of Burst is in use from a start until Burst/Rate later. A pool
// starts a task when it has a free permit of each kind, so the limit holds as long as no two pools
// have the same permit.
//
// The leader ensures that in [Table.Allocate]. The table is stored on the broker before any member
// hears of it, so the next leader knows who has what. To move a permit, the leader lowers what one
// pool may use, waits for the pool to report that it uses no more, and only then raises another.
// Only free permits move, so the clocks of two instances need not agree.
//
// Usually all permits are allocated, so that a task need not wait for the leader. A limit whose
// period is longer than a minute is a quota. Its start permits are allocated on demand, because the
// permits of an instance that crashes count as used for a whole period.
//
// A [Holder] is an instance's side, with a [Gate] for each pool. It starts nothing once the leader
// has been silent for 20 s, and the leader waits 25 s before it takes a silent member's permits.
//
// [Gate.Hold] stops the starts of one key in the whole fleet for a while.
//
// Nothing blocks. A Table belongs to one goroutine and has no clock of its own. A Holder and its
// gates are safe for concurrent use, and are tested in a synctest bubble.
package throttle
