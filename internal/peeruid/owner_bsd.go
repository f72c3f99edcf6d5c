//go:build darwin || freebsd

package peeruid

import (
	"context"
	"net/netip"
	"runtime"

	"golang.org/x/sys/unix"
)

// owner runs lsof by a fixed path, because PATH may include a directory that other users can write to.
func owner(ctx context.Context, client, server netip.AddrPort) (int, error) {
	program := "/usr/sbin/lsof"
	if runtime.GOOS == "freebsd" {
		program = "/usr/local/sbin/lsof"
	}
	return askLsof(ctx, program, client, server)
}

func unixOwner(fd int) (int, error) {
	peer, err := unix.GetsockoptXucred(fd, unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return -1, err
	}
	return int(peer.Uid), nil
}
