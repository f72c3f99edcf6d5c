//go:build !linux

package peeruid

import (
	"context"
	"fmt"
	"net/netip"
	"runtime"
)

// owner runs lsof by a fixed path, because PATH may include a directory that other users can write to.
func owner(ctx context.Context, client, server netip.AddrPort) (int, error) {
	switch runtime.GOOS {
	case "darwin":
		return askLsof(ctx, "/usr/sbin/lsof", client, server)
	case "freebsd":
		return askLsof(ctx, "/usr/local/sbin/lsof", client, server)
	}
	return -1, fmt.Errorf("it cannot be looked up on %s", runtime.GOOS)
}
