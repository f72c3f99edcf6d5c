package embedded

import "golang.org/x/sys/unix"

// peerClosed reports whether the peer has closed its side of the socket, or the socket has an error.
func peerClosed(fd uintptr) bool {
	events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	n, err := unix.Poll(events, 0)
	return err == nil && n > 0
}
