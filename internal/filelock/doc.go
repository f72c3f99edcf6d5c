// Package filelock locks open files and directories against other processes, with flock. Nothing blocks.
//
// A lock ends when its file is closed, or when the process exits for any reason. On a system without flock,
// the functions return errors.ErrUnsupported.
package filelock
