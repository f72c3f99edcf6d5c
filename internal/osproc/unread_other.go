//go:build !linux

package osproc

// Packet is the longest write that TakeBack can find whole.
const Packet = 4096

// PipePackets is how many packets fit into a pipe after Packets.
const PipePackets = 64

// Unread is 0: only Linux says so of a pipe.
func (*Proc) Unread() int64 { return 0 }

// Packets is false: only Linux has pipes with packets.
func (*Proc) Packets() bool { return false }

// TakeBack returns nothing.
func (*Proc) TakeBack() [][]byte { return nil }
