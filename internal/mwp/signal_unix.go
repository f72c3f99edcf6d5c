//go:build unix

package mwp

import "syscall"

// CancelSignal follows a cancel frame to a worker with CapCancelSignal.
const CancelSignal = syscall.SIGUSR1

// StopSignal is sent to a worker with CapStopSignal.
const StopSignal = syscall.SIGINT
