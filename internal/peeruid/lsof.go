package peeruid

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

const lsofTimeout = 5 * time.Second

// askLsof returns the user of the processes that have the client's socket open. It is compiled on every system,
// so that the tests run it on Linux too.
func askLsof(ctx context.Context, program string, client, server netip.AddrPort) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, lsofTimeout)
	defer cancel()
	// -b avoids calls that can hang on a network file system, and -w its warnings. -n and -P keep addresses numeric.
	cmd := exec.CommandContext(ctx, program, "-b", "-w", "-n", "-P", "-F", "un", fmt.Sprintf("-iTCP:%d", client.Port()), "-sTCP:ESTABLISHED")
	cmd.Env = []string{}
	cmd.WaitDelay = time.Second // lsof has a child process, which may keep the output open
	out, err := cmd.Output()
	if ctx.Err() != nil {
		return -1, fmt.Errorf("lsof did not finish: %w", ctx.Err())
	}
	// lsof exits with 1 if it finds nothing.
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.ExitCode() != 1) {
		return -1, fmt.Errorf("run lsof: %w", err)
	}
	return ownerInListing(string(out), client, server)
}

// ownerInListing reads the output of lsof -F. Each line is a field, named by its first letter: p begins a
// process, u is its uid, and n is a socket of it. The server's end is listed too, with the addresses swapped.
func ownerInListing(listing string, client, server netip.AddrPort) (int, error) {
	found := -1
	uid := -1
	for line := range strings.SplitSeq(listing, "\n") {
		if line == "" {
			continue
		}
		switch field, value := line[0], line[1:]; field {
		case 'p':
			uid = -1
		case 'u':
			if n, err := strconv.ParseUint(value, 10, 32); err == nil {
				uid = int(n)
			}
		case 'n':
			from, to, _ := strings.Cut(value, "->")
			if lsofAddress(from) != client || lsofAddress(to) != server {
				continue
			}
			if uid < 0 || found >= 0 && found != uid {
				return -1, errors.New("lsof shows no single user for its socket")
			}
			found = uid
		}
	}
	if found < 0 {
		return -1, errors.New("lsof shows other users' sockets only to root")
	}
	return found, nil
}

// lsofAddress parses an address, or returns the zero value. For an IPv6 socket that is connected over IPv4,
// lsof may write 127.0.0.1 as [::ffff:127.0.0.1] or as [::127.0.0.1].
func lsofAddress(text string) netip.AddrPort {
	a, _ := netip.ParseAddrPort(strings.Replace(text, "[::127.", "[::ffff:127.", 1))
	return plain(a)
}
