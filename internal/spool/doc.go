// Package spool stores messages on disk while the broker cannot accept them, and publishes them
// later. It holds retries and dead letters while the broker blocks publishers, and the messages of
// `magne-actors publish --spool` while the broker is unreachable.
//
// # Guarantees
//
// A message that [Spool.Put] reports as accepted has been written and fsynced. It is published until
// the broker confirms it, either by this process or by the next one that opens the directory, even
// after kill -9.
//
// Delivery is at least once. A message is published again, with the same id and headers, if its
// confirm was lost or arrived just before a crash. Consumers can detect such duplicates by the
// message id and attempt number.
//
// Options.MaxBytes limits the total size for all processes that share the directory. If a message
// exceeds the limit or the disk is full, the message is refused and no earlier message is lost.
// The same holds for a failed write or fsync. After a failed read, the message is tried again.
//
// # Put and release
//
// A retry or dead letter must be durable before the original delivery is acked. It must not be
// published if that ack fails, because the broker then redelivers the original, which produces its
// own retry. An accepted message is therefore held back until the caller releases it: release(true)
// publishes it, and release(false) withdraws it. If the process crashes between the two steps, the
// message is published. A withdrawn message is published only if the machine fails before the
// withdrawal reaches the disk.
//
// # Files
//
// The directory holds append-only segment files named TIME-PID.seg. Each record has a checksum, and
// contains either a message or the offset of a message that is done. A segment is removed when all
// its messages are done.
//
// Each segment is locked (flock) by the process that owns it. Several processes can therefore share a
// directory, and any of them takes over a segment that is not locked.
//
// A truncated record at the end of a segment was never accepted, and is dropped. Other damage loses
// only the affected records, and the segment is kept as TIME-PID.damaged for inspection. A file that
// matches neither the name nor the format of a segment is logged and left alone.
package spool
