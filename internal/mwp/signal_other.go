//go:build !unix

package mwp

import "syscall"

// CancelSignal is none: there are no worker processes on this system.
const CancelSignal syscall.Signal = 0

// StopSignal is none either.
const StopSignal syscall.Signal = 0
