// Package throttle keeps limits over the instances of a fleet, without a message for each task.
//
// A [Limit] consists of parts. One of Running is in use while a task runs. One of Burst is in use
// from a start until Burst/Rate later. A pool begins a task when it has a free part of each kind,
// so the limit holds as long as no part is with two pools.
//
// The leader sees to that in [Table.Deal]. The table is in the state of the fleet, which the
// broker has before any member hears of it: the next leader knows who has what. To move a part the
// leader lowers what one pool may use, waits for its word that it uses no more, and only then
// raises another. Since only free parts move, the clocks of two instances need not agree.
//
// A [Holder] is an instance's side, with a [Gate] for each pool. It begins nothing 20 s after the
// leader's last word, and the leader waits for 25 s before it takes the parts of a silent one.
//
// Nothing blocks. A Table belongs to one goroutine and is told the time; a Holder and its gates
// are safe for concurrent use, and are tested in a synctest bubble.
package throttle
