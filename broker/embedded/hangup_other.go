//go:build !linux

package embedded

// peerClosed always reports false. Without Linux's POLLRDHUP, it cannot see that the peer has closed
// a socket that still has unread data.
func peerClosed(uintptr) bool { return false }
