//go:build unix && (!linux || portable)

package osproc

import (
	"fmt"
	"os"
	"os/exec"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// procTracker caches the latest output of ps.
type procTracker struct {
	psMu   sync.Mutex // held while ps runs
	lastPS atomic.Pointer[psSnapshot]
}

type psSnapshot struct {
	begun time.Time
	all   table // nil if ps failed
}

// processTable returns a list of all processes that is no older than since, running ps if necessary.
// That usually takes about 10 ms, and at most 5 s.
func (h *Host) processTable(since time.Time) table {
	h.psMu.Lock()
	defer h.psMu.Unlock()
	snapshot := h.lastPS.Load()
	if snapshot != nil && !snapshot.begun.Before(since) {
		return snapshot.all
	}
	begun := time.Now()
	all, err := ps()
	if err != nil && (snapshot == nil || snapshot.all != nil) { // warn at the first failure only, not every second
		h.log.Warn("cannot track processes that leave a worker's process group: they outlive the worker and their memory is not counted", "err", err)
	}
	h.lastPS.Store(&psSnapshot{begun, all})
	return all
}

// table maps the PID of each live process to its row in the output of ps.
type table map[int]row

type row struct {
	ppid, pgrp int
	start      time.Time // accurate to a second or two
	stat       Stat
}

// knownProcs maps the PIDs in a scope to their start times, which are needed to detect a reused PID.
type knownProcs map[int]time.Time

// ps lists all processes.
func ps() (table, error) {
	cmd := exec.Command("ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid=", "-o", "state=", "-o", "rss=", "-o", "time=", "-o", "lstart=")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "TZ=UTC"}
	var out strings.Builder
	cmd.Stdout = &out
	err := cmd.Start()
	if err == nil {
		defer time.AfterFunc(5*time.Second, func() { _ = cmd.Process.Kill() }).Stop()
		err = cmd.Wait()
	}
	if err != nil {
		return nil, fmt.Errorf("osproc: ps: %w", err)
	}
	return parsePS(out.String()), nil
}

func parsePS(out string) table {
	all := table{}
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) < 11 || f[3][0] == 'Z' {
			continue
		}
		start, err := time.Parse(time.ANSIC, strings.Join(f[6:11], " "))
		if err != nil {
			continue
		}
		n := func(i int) int { v, _ := strconv.Atoi(f[i]); return v }
		all[n(0)] = row{ppid: n(1), pgrp: n(2), start: start, stat: Stat{State: f[3][0], RSS: int64(n(4)) << 10, CPU: parseCPU(f[5])}}
	}
	return all
}

// parseCPU reads [days-][hours:]minutes:seconds[.hundredths].
func parseCPU(s string) time.Duration {
	days, rest, found := strings.Cut(s, "-")
	if !found {
		days = "0"
		rest = s
	}
	seconds := 0.0
	for part := range strings.SplitSeq(rest, ":") {
		n, _ := strconv.ParseFloat(part, 64)
		seconds = seconds*60 + n
	}
	n, _ := strconv.Atoi(days)
	return time.Duration(n)*24*time.Hour + time.Duration(seconds*float64(time.Second))
}

// scopeMembers returns the members of process group pgrp, the processes in known, and their
// descendants. A process counts as a descendant if its parent or its group leader is in the result.
func (t table) scopeMembers(pgrp int, known knownProcs) knownProcs {
	found := knownProcs{}
	for before := -1; before < len(found); {
		before = len(found)
		for pid, r := range t {
			_, child := found[r.ppid]
			_, member := found[r.pgrp]
			if _, led := t[r.pgrp]; !led { // a group keeps its id after its leader has exited
				_, member = known[r.pgrp]
			}
			if child || member || r.pgrp == pgrp || r.start.Sub(known[pid]).Abs() <= 2*time.Second {
				found[pid] = r.start
			}
		}
	}
	return found
}

// Stat returns the usage of the process from the latest output of ps, or zero if there is none yet.
// It does not block: ps runs in the background, at most once a second for all processes.
func (p *Proc) Stat() (Stat, error) {
	select {
	case <-p.done:
		return Stat{}, fmt.Errorf("osproc: stat: %w", os.ErrProcessDone)
	default:
	}
	snapshot := p.host.lastPS.Load()
	if now := time.Now(); snapshot == nil || now.Sub(snapshot.begun) >= sampleInterval {
		// Goroutines: one that runs ps. It ends when ps does, or after 5 s.
		go p.host.processTable(now.Add(-sampleInterval))
	}
	if snapshot == nil {
		return Stat{}, nil
	}
	return snapshot.all[p.pid].stat, nil
}

// TreeRSS returns the resident memory of the largest among the process and its descendants in bytes. ps does not
// say which pages they share, so a sum could be far too high. It may wait for ps.
func (p *Proc) TreeRSS() (int64, error) {
	all := p.host.processTable(time.Now().Add(-sampleInterval))
	largest := int64(0)
	for pid := range all.scopeMembers(p.pid, nil) {
		largest = max(largest, all[pid].stat.RSS)
	}
	return largest, nil
}

// Wchan returns "", because only Linux reports it.
func (*Proc) Wchan() string { return "" }

// Waited returns 0, because only Linux reports it.
func (*Proc) Waited() time.Duration { return 0 }

// statSelf returns the resource usage of this program. The memory is what the Go runtime has obtained
// from the operating system, which is nearly all that the program uses.
func statSelf() (Stat, error) {
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		return Stat{}, err
	}
	memory := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(memory)
	return Stat{
		CPU: time.Duration(usage.Utime.Nano() + usage.Stime.Nano()),
		RSS: int64(memory[0].Value.Uint64() - memory[1].Value.Uint64()),
	}, nil
}
