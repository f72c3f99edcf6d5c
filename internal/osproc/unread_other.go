//go:build !linux

package osproc

// Packet is the size in bytes of the largest write that TakeBack can return in one piece.
const Packet = 4096

// PipePackets is how many packets the pipe holds after Packets has been called.
const PipePackets = 64

// Unread returns 0, because only Linux reports the unread bytes in a pipe.
func (*Proc) Unread() int64 { return 0 }

// Packets returns false, because only Linux has pipes with a packet mode.
func (*Proc) Packets() bool { return false }

// TakeBack returns nothing.
func (*Proc) TakeBack() [][]byte { return nil }
