// Package backlog decides which jobs a pool reads from the backlog in the job store, and when.
//
// An [Index] has an entry for each partition, and none for the jobs in the store. The partitions of one limit and
// priority form a group, and take turns in it. Each group may lease as many jobs as the pool may prefetch, so a
// limit that is used up does not delay another.
//
// Nothing here is stored: after a restart, each partition is tried once. Nothing blocks. An Index belongs to
// one goroutine and has no clock of its own.
package backlog
