//go:build !linux && !darwin && !freebsd

package peeruid

import (
	"context"
	"errors"
	"net/netip"
)

var errUnsupported = errors.New("it cannot be looked up on this operating system")

func owner(context.Context, netip.AddrPort, netip.AddrPort) (int, error) { return -1, errUnsupported }

func unixOwner(int) (int, error) { return -1, errUnsupported }
