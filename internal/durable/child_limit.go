package durable

import "fmt"

// MaxChildren is the number of child jobs that one run of any task may send. Those that an earlier
// run of a durable task has sent do not count.
const MaxChildren = 1000

// ErrTooManyChildren is the error of a send that exceeds MaxChildren.
var ErrTooManyChildren = fmt.Errorf("a task may send %d child jobs: send fewer, and one job that sends the rest", MaxChildren)
