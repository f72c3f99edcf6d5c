// Package crashlog remembers which jobs were running when a process crashed.
//
// A process calls [Log.Begin] and [Log.End] around each job. Jobs that have a key are noted in a file
// of the process, which it keeps locked. The next process that calls [Open] takes over the files that
// nobody has locked, and counts a crash for each job that they show as running. The files are not
// synced: they have to outlive the process, not the machine.
//
// Only redelivered jobs get a key, so a process without redeliveries keeps no file. Begin, End, Open
// and Close may block on the file. The other methods never block. All methods are safe for
// concurrent use, and do nothing on a nil Log.
package crashlog
