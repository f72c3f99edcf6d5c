package simdisk

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
)

// This file makes the copies of a disk that the next process sees. They have no hook and no size limit.

// sector is the unit that a power failure keeps or loses as a whole.
const sector = 512

// AfterKill returns the disk after a kill of the process. Nothing is lost, and unsynced data stays unsynced.
func (d *Disk) AfterKill() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	after := New()
	node := copyOnce(func(n *inode) *inode {
		return &inode{data: bytes.Clone(n.data), durable: bytes.Clone(n.durable), unsynced: slices.Clone(n.unsynced), reserved: n.reserved}
	})
	for name, n := range d.names {
		after.names[name] = node(n)
	}
	for name, n := range d.durable {
		after.durable[name] = node(n)
	}
	for _, c := range d.unsynced {
		c.node = node(c.node)
		after.unsynced = append(after.unsynced, c)
	}
	return after
}

// AfterReboot returns the disk after a power failure that loses everything unsynced.
func (d *Disk) AfterReboot() *Disk { return d.keeping(func() bool { return false }) }

// AfterPowerLoss returns the disk after a power failure that a random subset of the unsynced sectors and
// directory entries survives.
func (d *Disk) AfterPowerLoss(rng *rand.Rand) *Disk {
	return d.keeping([]func() bool{
		func() bool { return false },
		func() bool { return true },
		func() bool { return rng.IntN(2) == 0 },
		func() bool { return rng.IntN(8) != 0 },
	}[rng.IntN(4)])
}

// keeping returns the durable state, with each unsynced change for which keep returns true.
func (d *Disk) keeping(keep func() bool) *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	after := New()
	node := copyOnce(func(n *inode) *inode { return n.keeping(keep) })
	for _, name := range slices.Sorted(maps.Keys(d.durable)) {
		after.names[name] = node(d.durable[name])
	}
	for _, c := range d.unsynced {
		switch {
		case !keep():
		case c.node == nil:
			delete(after.names, c.name)
		default:
			delete(after.names, c.from)
			after.names[c.name] = node(c.node)
		}
	}
	maps.Copy(after.durable, after.names)
	return after
}

func (n *inode) keeping(keep func() bool) *inode {
	b := bytes.Clone(n.durable)
	for _, c := range n.unsynced {
		if c.truncate && keep() {
			b = c.apply(b)
		}
		for start := int64(0); start < int64(len(c.data)); {
			end := min(int64(len(c.data)), (c.off+start)/sector*sector+sector-c.off)
			if keep() {
				b = change{off: c.off + start, data: c.data[start:end]}.apply(b)
			}
			start = end
		}
	}
	return &inode{data: b, durable: bytes.Clone(b), reserved: n.reserved}
}

// copyOnce returns a function that calls clone at most once for each inode, and maps nil to nil.
func copyOnce(clone func(*inode) *inode) func(*inode) *inode {
	copies := map[*inode]*inode{nil: nil}
	return func(n *inode) *inode {
		if _, ok := copies[n]; !ok {
			copies[n] = clone(n)
		}
		return copies[n]
	}
}
