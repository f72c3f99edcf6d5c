package engine_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

var everyFault = flag.Bool("disk-faults", false, "let TestDiskFaults fail every file operation, instead of a sample")

// diskFault begins at the Nth operation of one kind.
type diskFault struct {
	op    simdisk.Op
	err   error
	lasts time.Duration                  // how long further operations fail; 0 means that only one does
	also  []simdisk.Op                   // these fail too meanwhile
	set   func(d *simdisk.Disk, on bool) // changes the disk meanwhile
	fatal bool                           // a running broker must fail; otherwise it must not
}

func fillDisk(d *simdisk.Disk, on bool) {
	d.SetCapacity(0)
	if on {
		d.SetCapacity(d.Used() + 1)
	}
}

type sweepCase struct {
	name   string
	faults []diskFault // a second fault begins a few operations after the first
	fsync  time.Duration
}

func sweepCases() []sweepCase {
	const eio, enospc, long = syscall.EIO, syscall.ENOSPC, 2500 * time.Millisecond
	needSpace := []simdisk.Op{simdisk.Write, simdisk.Allocate}
	var (
		fill     = diskFault{op: simdisk.Write, lasts: long, set: fillDisk}
		noSpace  = diskFault{op: simdisk.Write, err: enospc, lasts: 2 * long, also: needSpace}
		hide     = diskFault{op: simdisk.Write, lasts: 1500 * time.Millisecond, set: (*simdisk.Disk).SetHidden}
		badWrite = diskFault{op: simdisk.Write, err: eio, fatal: true}
		badSync  = diskFault{op: simdisk.Sync, err: eio, fatal: true}
		badReads = diskFault{op: simdisk.Read, err: eio, lasts: long}
		noFiles  = diskFault{op: simdisk.Create, err: syscall.EMFILE, lasts: long, also: []simdisk.Op{simdisk.Open}}
	)
	of := func(name string, faults ...diskFault) sweepCase { return sweepCase{name: name, faults: faults} }
	timed := func(name string, f diskFault) sweepCase {
		return sweepCase{name + " with a timed fsync", []diskFault{f}, 100 * time.Millisecond}
	}
	return []sweepCase{
		of("full", fill),
		of("no space", noSpace),
		of("no space once", diskFault{op: simdisk.Write, err: enospc}),
		of("no space briefly", diskFault{op: simdisk.Write, err: enospc, lasts: 5 * time.Millisecond, also: needSpace}),
		of("no space to create", diskFault{op: simdisk.Create, err: enospc, lasts: time.Second, also: needSpace}),
		of("no space to remove", diskFault{op: simdisk.Remove, err: enospc, lasts: time.Second, also: needSpace}),
		of("no space to rename", diskFault{op: simdisk.Rename, err: enospc}),
		of("no space to allocate", diskFault{op: simdisk.Allocate, err: enospc, lasts: long}),
		of("moved directory", hide),
		of("write", badWrite),
		of("writes", diskFault{op: simdisk.Write, err: eio, lasts: time.Second, fatal: true}),
		of("fsync", badSync),
		of("fsyncs", diskFault{op: simdisk.Sync, err: enospc, lasts: long, fatal: true}),
		of("fsync of the directory", diskFault{op: simdisk.SyncDir, err: eio, fatal: true}),
		of("remove", diskFault{op: simdisk.Remove, err: eio, fatal: true}),
		of("rename", diskFault{op: simdisk.Rename, err: eio, fatal: true}),
		of("allocate", diskFault{op: simdisk.Allocate, err: eio}),
		of("read", diskFault{op: simdisk.Read, err: eio}),
		of("reads", badReads),
		of("open", diskFault{op: simdisk.Open, err: syscall.EMFILE}),
		of("create", diskFault{op: simdisk.Create, err: syscall.EMFILE}),
		of("no descriptors", noFiles),
		timed("fsync", badSync), timed("write", badWrite), timed("full", fill), timed("no descriptors", noFiles),
		of("fsync twice", badSync, badSync),
		of("fsync then full", badSync, fill),
		of("full then fsync", fill, badSync),
		of("full then reads", fill, badReads),
		of("full then moved directory", fill, hide),
		of("no space then truncate", noSpace, diskFault{op: simdisk.Truncate, err: eio, fatal: true}),
		of("no descriptors then full", noFiles, fill),
	}
}

// TestDiskFaults fails the Nth file operation of a workload. The broker then continues or is restarted, and copies
// of its disk are started as after a kill and after a power failure.
func TestDiskFaults(t *testing.T) {
	for _, c := range sweepCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			ops := runSweep(t, c, 0, sweepVariant{})
			runs := 0
			for n := 1; n <= ops && !t.Failed(); n++ {
				for i, v := range []sweepVariant{{-1, true}, {-1, false}, {0, true}, {0, false}} {
					if *everyFault || n == 1+(2*i+1)*ops/8 {
						runSweep(t, c, n, v)
						runs++
					}
				}
			}
			if runs == 0 {
				t.Error("the workload has no such operation")
			}
			t.Logf("%d runs", runs)
		})
	}
}

type sweepVariant struct {
	bodyMemory int64
	continues  bool // the broker runs until the fault has ended, instead of being restarted during it
}

// sweepRun is the workload with the faults of one case.
type sweepRun struct {
	sweepCase
	sweepVariant
	ledger  ledger
	disk    *simdisk.Disk
	options engine.Options

	mu        sync.Mutex
	rng       *rand.Rand
	ops       int         // operations of the first fault's kind
	remaining []int       // for each fault, the operations until it begins
	ends      []time.Time // for each fault that has begun
	running   bool        // the broker has started, and is not being closed
	mustFail  bool        // a fatal fault has hit the running broker
	started   time.Time   // of this life; all earlier confirms are on disk
	failedAt  time.Time   // of the first fatal fault since then; zero if there was none
	toCopy    int         // how many of the next changes are preceded by a crash
	crashes   []sweepCrash
}

type sweepCrash struct {
	what   string
	disk   *simdisk.Disk
	ledger *ledger
}

// runSweep begins the fault at operation n, or never if n is 0. It returns the number of those operations.
func runSweep(t *testing.T, c sweepCase, n int, v sweepVariant) (ops int) {
	t.Helper()
	var problems []string
	synctest.Test(t, func(*testing.T) {
		r := &sweepRun{
			sweepCase: c, sweepVariant: v, disk: simdisk.New(), options: engine.Options{BodyMemory: v.bodyMemory, Fsync: c.fsync},
			rng: rand.New(rand.NewPCG(uint64(n), 1)), remaining: []int{n, 1 + n%7},
		}
		r.disk.SetHook(r.before)
		for life := range 3 {
			r.live(life)
		}
		for _, crash := range r.crashes {
			r.recoverFrom(crash)
		}
		<-time.After(r.untilFaultsEnd())
		ops = r.ops
		problems = r.ledger.problems
	})
	if len(problems) > 0 {
		t.Errorf("operation %d, %+v:\n%s", n, v, strings.Join(problems[:min(5, len(problems))], "\n"))
	}
	return ops
}

// before is the disk's hook.
func (r *sweepRun) before(op simdisk.Op, name string) error {
	if op == simdisk.Write || op == simdisk.Sync {
		<-time.After(time.Millisecond) // lets further records wait behind the group
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.toCopy > 0 && op.Changes() {
		r.toCopy--
		r.crash(fmt.Sprintf("before %s %s", op, name))
	}
	if op == r.faults[0].op {
		r.ops++
	}
	f := r.activeFault(op)
	if f == nil || f.err == nil {
		return nil
	}
	if f.fatal && r.failedAt.IsZero() {
		r.failedAt = time.Now()
	}
	r.mustFail = r.mustFail || f.fatal && r.running
	return f.err
}

// activeFault begins the next fault if it is due, and returns the fault that applies to op, or nil.
func (r *sweepRun) activeFault(op simdisk.Op) *diskFault {
	if next := len(r.ends); next < len(r.faults) && op == r.faults[next].op {
		r.remaining[next]--
		if r.remaining[next] == 0 {
			f := &r.faults[next]
			r.ends = append(r.ends, time.Now().Add(f.lasts))
			if !r.continues {
				r.toCopy = 6
			}
			if f.set != nil {
				f.set(r.disk, true)
				time.AfterFunc(f.lasts, func() { f.set(r.disk, false) })
			}
			return f
		}
	}
	for i, end := range r.ends {
		if f := &r.faults[i]; f.err != nil && time.Now().Before(end) && (op == f.op || slices.Contains(f.also, op)) {
			return f
		}
	}
	return nil
}

// untilFaultsEnd returns how long it takes until the broker must have recovered from the faults so far.
func (r *sweepRun) untilFaultsEnd() (d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, end := range r.ends {
		d = max(d, time.Until(end.Add(3*store.ProbeInterval)))
	}
	return d
}

// crash keeps the disks after a kill and after a power failure. The caller must hold mu.
func (r *sweepRun) crash(when string) {
	var killed, rebooted *simdisk.Disk
	atKill := r.ledger.snapshot(func() {
		killed = r.disk.AfterKill()
		rebooted = r.disk.AfterPowerLoss(r.rng)
	})
	atReboot := &ledger{jobs: slices.Clone(atKill.jobs)}
	if r.fsync > 0 { // the last confirms may be lost
		synced := cmp.Or(r.failedAt, time.Now()).Add(-r.fsync - 20*time.Millisecond)
		for i := range atReboot.jobs {
			j := &atReboot.jobs[i]
			j.isGone = false
			j.mayBeGone = j.mayBeGone || !j.confirmed.Before(r.started) && !j.confirmed.Before(synced)
		}
	}
	r.crashes = append(r.crashes, sweepCrash{"a kill " + when, killed, atKill}, sweepCrash{"a power failure " + when, rebooted, atReboot})
}

func (r *sweepRun) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// start starts the broker until that succeeds, as a service manager does. It returns nil if it never does.
func (r *sweepRun) start() *sweepBroker {
	for range 30 {
		b, err := startSweepBroker(&r.ledger, r.disk, r.options)
		if err == nil {
			r.locked(func() {
				r.started = time.Now()
				r.failedAt = time.Time{}
			})
			if b.declareAll() {
				return b
			}
			_ = b.close() // the fault may still last
		}
		<-time.After(500 * time.Millisecond)
	}
	r.ledger.problem("the broker does not start")
	return nil
}

// live runs one life of the broker. The last one only drains the queues.
func (r *sweepRun) live(life int) {
	b := r.start()
	if b == nil {
		return
	}
	r.locked(func() {
		r.running = true
		r.mustFail = false
	})
	isLast := life == 2
	if !isLast {
		b.work(life)
	}
	if isLast || r.continues && r.untilFaultsEnd() > 0 {
		r.expectRecovery(b)
	}
	synctest.Wait()
	r.locked(func() { r.running = false })
	<-time.After(20 * time.Millisecond) // the store has handled any fault by then
	r.expectTheRule(b)
	isHealthy := r.untilFaultsEnd() == 0
	if err := b.close(); err == nil && isHealthy {
		for _, id := range b.ran {
			b.update(id, func(j *sweepJob) { j.isGone = true })
		}
	}
	r.locked(func() { r.crash(fmt.Sprint("after stop ", life+1)) })
}

// expectTheRule checks that exactly the fatal faults make the broker fail, and that its error names the cause.
func (r *sweepRun) expectTheRule(b *sweepBroker) {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := b.failed()
	if err == nil && r.mustFail {
		b.problem("the broker continues after a fatal fault")
	}
	isCause := func(f diskFault) bool {
		return f.fatal && strings.Contains(err.Error(), sweepDir) && errors.Is(err, f.err)
	}
	if err != nil && !slices.ContainsFunc(r.faults, isCause) {
		b.problem("the broker has failed: %v", err)
	}
}

// expectRecovery checks that a broker that has not failed recovers without a restart and without new jobs.
func (r *sweepRun) expectRecovery(b *sweepBroker) {
	<-time.After(r.untilFaultsEnd())
	unwritten := slices.ContainsFunc(b.e.Queues(), func(q engine.QueueInfo) bool { return q.Unwritten > 0 })
	if unwritten && b.failed() == nil && r.untilFaultsEnd() == 0 {
		b.problem("messages are still unwritten after the fault")
	}
	b.drain()
	for r.untilFaultsEnd() > 0 { // a fault has begun meanwhile
		<-time.After(r.untilFaultsEnd())
		b.drain()
	}
	if b.failed() != nil {
		return
	}
	if ids := b.missing(); ids != nil {
		b.problem("jobs %v do not arrive without a restart", ids)
	}
	s := b.e.Stats()
	if s.Blocked != "" || s.Ready+s.Unacked != 0 || s.MemoryBytes != 0 || s.TransientBytes != 0 || s.Segments > 3 {
		b.problem("the drained broker has %+v", s)
	}
	for _, q := range b.e.Queues() {
		if q.Persistent != 0 || q.Unwritten != 0 || q.InMemory != 0 {
			b.problem("a drained queue has %+v", q)
		}
	}
}

// recoverFrom checks that a broker starts after a crash, and delivers every confirmed job that has not run.
func (r *sweepRun) recoverFrom(c sweepCrash) {
	if report, err := store.Check(c.disk, sweepDir, engine.QueueNames, false); err != nil || len(report.Problems) > 0 {
		c.ledger.problem("fsck finds %v, %v", report.Problems, err)
	} else if b, err := startSweepBroker(c.ledger, c.disk, r.options); err != nil {
		c.ledger.problem("the broker does not start: %v", err)
	} else {
		b.drain()
		if err := b.close(); err != nil || b.missing() != nil {
			b.problem("jobs %v are lost; Close returns %v", b.missing(), err)
		}
	}
	for _, p := range c.ledger.problems {
		r.ledger.problem("after %s: %s", c.what, p)
	}
}
