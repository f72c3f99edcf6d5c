package osproc

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Packet is the longest write that TakeBack can find whole.
const Packet = 4096

// PipePackets is how many packets fit into a pipe after Packets.
const PipePackets = 64

// Unread is how many bytes of what was written to In nobody has read. It is of use when the
// process is dead, and as long as In is open.
func (p *Proc) Unread() (n int64) {
	_ = p.withIn(func(fd int) error {
		got, err := unix.IoctlGetInt(fd, unix.TIOCINQ)
		n = int64(got)
		return err
	})
	return n
}

// Packets has the process read each write of up to Packet bytes by itself from now on, never
// half of it and never two at once, so that TakeBack can have it instead. It reports whether
// that is possible. A process that reads less at once than there is would lose the rest.
func (p *Proc) Packets() bool {
	return p.withIn(func(fd int) error {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, PipePackets*Packet); err != nil {
			return err // a user with very many pipes gets small ones
		}
		other, err := reopen(fd)
		if err != nil {
			return err
		}
		_ = unix.Close(other)
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
		if err != nil {
			return err
		}
		_, err = unix.FcntlInt(uintptr(fd), unix.F_SETFL, flags|unix.O_DIRECT)
		return err
	}) == nil
}

// TakeBack returns the writes that the process has not read, and will not. Nothing may be
// written meanwhile, and none of them may be longer than Packet.
func (p *Proc) TakeBack() (packets [][]byte) {
	_ = p.withIn(func(fd int) error {
		other, err := reopen(fd)
		if err != nil {
			return err
		}
		defer func() { _ = unix.Close(other) }()
		room := make([]byte, Packet)
		for {
			n, err := unix.Read(other, room)
			if n <= 0 {
				return err
			}
			packets = append(packets, append([]byte(nil), room[:n]...))
		}
	})
	return packets
}

// reopen opens the end of a pipe that is read, which the process has as well; reading from
// this one never waits.
func reopen(fd int) (int, error) {
	return unix.Open(fmt.Sprintf("/proc/self/fd/%d", fd), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
}

func (p *Proc) withIn(f func(fd int) error) error {
	conn, err := p.In.SyscallConn()
	if err != nil {
		return err
	}
	failed := os.ErrClosed
	if err := conn.Control(func(fd uintptr) { failed = f(int(fd)) }); err != nil {
		return err
	}
	return failed
}
