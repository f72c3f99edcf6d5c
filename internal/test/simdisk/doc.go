// Package simdisk is a file system in memory for tests of durable storage. It implements filesys.FS.
//
//	disk := simdisk.New()
//	disk.SetHook(func(op simdisk.Op, name string) error { ... }) // fails or observes operations
//	disk.SetCapacity(disk.Used())                                // the disk is full
//	next := disk.AfterPowerLoss(rng)                             // or AfterKill, or AfterReboot
//
// It has a page cache, as Linux does. Reads see every write at once, but only Sync makes a write durable. After a
// failed Sync the data stays readable, and no later Sync stores it unless it is written again.
//
// All methods are safe for concurrent use and never block, except in the hook. Files need not be closed.
package simdisk
