// Package poison finds poison messages among the jobs that were running when the whole instance crashed.
//
// [Checks] decides when such jobs start. The one that had started last before the crash goes first.
// It runs alone: the instance starts no other job, and waits for the running ones to end. A job passes its
// check when it ends or has run for its time limit. The more jobs have passed, the more are checked
// together, so the next crash narrows them down. Every wait has a time limit, which doubles with each
// crash.
//
// That needs a crash log. Without one, or if the checks are too short, [Delivery.Decide] gives the
// message a [Mark], which the broker stores. Each further crash lowers the mark, and halves the [Group]
// of suspects that an instance may hold. The last three crashes must happen with no other suspect.
// A count of returns also includes deployments, so it leads only to [Watched], which restricts nothing.
//
// The routers of all pools share the Checks and the Group. The package reads no clock and never blocks.
package poison
