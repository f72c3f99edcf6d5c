// Package brokerfault reports the disk faults of an embedded broker in the same way for the program and for Go
// applications.
//
// A failed write ends the instance: run it with the context of [UntilFailure], and then return [GaveUp]. Messages
// that cannot be read raise the warnings of [Warnings]. No function blocks.
package brokerfault
