//go:build !unix

package config

import "syscall"

// dumpSignals returns nil, because worker processes are supported only on Unix.
func dumpSignals() map[string]syscall.Signal { return nil }
