// Package walfile keeps the write-ahead log of an SQLite database complete after the disk has failed to write a part of it.
//
// After a failed fsync, Linux keeps the unwritten pages readable, but never writes them. SQLite writes again only the
// commit that has failed, and not the earlier ones that did not wait for the disk. After a reboot the log would end at
// that gap, and all later commits would be lost. A checkpoint would close the gap, but has to wait for every reader.
// This package writes the same bytes again instead, which needs no such wait.
//
// On ext4, the pages whose fsync has failed must be dropped from the cache before they are written. In the moment
// between the drop and the write, they read as zeros. The same happens if the kernel evicts them before the rewrite.
//
// SQLite locks the database and its -shm file, but not the log, so closing the log releases no lock.
//
// The functions block for their system calls. A [Watcher] belongs to one goroutine at a time, which closes it.
package walfile
