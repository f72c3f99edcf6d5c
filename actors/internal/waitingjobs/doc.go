// Package waitingjobs looks after the jobs that the job store knows to be waiting: suspended jobs, stored
// backlogs and retries.
//
// A [Resumer] publishes the suspended jobs that are due, and returns a backlog to its queue when no pool reads
// it any longer. It warns about jobs that do not continue. A [Counter] counts the backlogs and retries for the
// pools, and tells the Resumer which queues have a backlog.
//
// The caller runs [Resumer.Resume], [Resumer.Watch] and [Counter.Run] on a goroutine each, because each may
// wait for the database. They block until their context ends. [Counter.CountNow] blocks for one count, and nothing
// else blocks.
//
// The store, the broker and the instance are interfaces, so a test needs none of them.
package waitingjobs
