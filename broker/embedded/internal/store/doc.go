// Package store keeps the messages and topology of the embedded broker in a directory. Messages, acks
// and delivery counts go to an append-only log, which is split into segment files. Everything else
// goes to a small key-value journal.
//
//	s, err := store.Open(store.Options{Dir: dir}, index) // locks the directory, replays it into index
//	loc, err := s.Append(&rec, refs, waiter)             // calls waiter.Stored(nil) once on disk
//	s.Ack(ref, loc)                                      // written with the next commit
//	err = s.Close()
//
// The store keeps no state per message. The caller's Index knows which messages are in which queue
// and where they are in the log. Open fills the index, and compaction consults it. A message is live
// until it has been acked.
//
// # Durability
//
//   - One goroutine, the committer, writes everything that has been buffered as one group and calls
//     fsync once for it (group commit). Records that arrive meanwhile form the next group.
//     Stored(nil) is called after the fsync, so the record survives a crash or a power failure. The
//     same holds for PutMeta and DeleteMeta.
//   - With Options.Interval above 0, Stored(nil) is called after the write, and the fsync follows
//     within Interval. The record survives a crash of the process, but a power failure loses the
//     records confirmed in the last Interval.
//   - Acks and delivery counts are written with the next group, and wait at most AckDelay if nothing
//     else is written. A crash loses those not yet written, so the message is delivered again. Those
//     on disk are never undone.
//   - Transfer writes a new record and the ack of its original in one group. If that group cannot be
//     written, the original stays in the log until the new record has been written later or acked.
//   - Stored(err) means that the record is not guaranteed to be stored. It may still be there at
//     the next Open.
//
// # Ordering and concurrency
//
// All methods of Store are safe for concurrent use, and may be called while holding a lock of the
// index. None of them waits for the disk or for a callback, except Read (one disk read), Sync,
// AwaitRemovals and Close.
//
// The committer calls waiters, Index.Live, Index.Moved and the functions in Options one at
// a time, without holding the store's lock. They must not wait for another Waiter, or call Sync or
// Close. Waiters are called in the order of Append.
//
// Messages are written in the order of the Append calls. Within a group, acks and delivery counts
// come after the messages, so an ack always follows its message.
//
// # Recovery
//
// Open reads the journal and then every segment in order. An incomplete record in the newest segment
// or the journal is treated as an interrupted (torn) write, unless there is evidence that it had been
// synced. Open truncates the file there and logs a warning with the offset and size.
//
// Each group begins with a mark record that says how much of the file had been synced when the group
// was written. A later mark that covers the bad record, a newer segment, or a clean Close proves that
// the record was once complete. Open then changes nothing and returns a *CorruptError with the file
// and offset. Fsck lists all such damage, and Repair discards it.
//
// After a failed fsync, the page cache can hold data that is not on disk. Open therefore writes everything
// again that no mark covers.
//
// # Disk space
//
// The oldest segment is deleted when it has no live messages. If less than half of the bytes in
// closed segments are live, compaction copies the live messages of the oldest segment to the end of
// the log, with the same Refs. The log therefore needs at most about twice the size of the live
// messages, plus two segments.
//
// The store allocates a reserve file in advance. When the disk is full, it deletes that file to make
// room for the current group and for later acks. Append and PutMeta then return ErrFull, and
// Options.OnChange is called. The committer tries to allocate the reserve again every ProbeInterval
// and after deleting a segment. Once that succeeds, the store accepts messages again.
// Meanwhile, the oldest segment is compacted only if its live messages fit into a quarter of the
// reserve.
//
// If the directory is deleted or replaced, the store rejects messages in the same way, with
// ErrMissing, until the directory is back. While it cannot open the next segment, it rejects them with ErrCannotOpen.
// Messages that it had accepted, and those of Transfer, are written when they fit; see Options.OnUnwritten.
//
// Any other failed write, fsync, rename or unlink makes the store fail permanently.
//
// broker/embedded/README.md describes the file format.
package store
