package spool_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/internal/test/simdisk"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// fault fails the file operations with these numbers.
type fault struct {
	numbers []int
	err     syscall.Errno
}

// faultyRun is one run of a workload on a failing disk.
type faultyRun struct {
	t       *testing.T
	disk    *simdisk.Disk
	broker  *fakebroker.Broker
	session broker.Session
	spool   *spool.Spool // nil if it could not be opened

	accepted, withdrawn []string
	unmarked            int

	mu         sync.Mutex
	operations int
	crashAt    int           // the number of the operation before which the process ends, or 0
	crashed    *simdisk.Disk // the disk at that moment
	owed       []string      // the messages that had been accepted by then
	published  []string      // the messages that the broker had by then
}

func (r *faultyRun) hook(f fault) func(simdisk.Op, string) error {
	return func(simdisk.Op, string) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.operations++
		if r.operations == r.crashAt {
			r.crash()
		}
		if slices.Contains(f.numbers, r.operations) {
			return f.err
		}
		return nil
	}
}

func (r *faultyRun) crash() {
	r.crashed = r.disk.AfterKill()
	r.owed = slices.Clone(r.accepted)
	r.published = ids(r.broker.Ready("work"))
}

func (r *faultyRun) reopen() {
	r.close()
	r.spool, _ = spool.OpenOn(r.disk, spool.Options{Dir: "spool"})
}

func (r *faultyRun) close() {
	if r.spool != nil {
		shut(r.t, r.spool)
		r.unmarked += r.spool.Unmarked()
		r.spool = nil
	}
}

// put returns the release function of a message, which does nothing if the spool has refused it.
func (r *faultyRun) put(id string) func(keep bool) {
	if r.spool == nil {
		return func(bool) {}
	}
	<-time.After(time.Millisecond) // the name of a segment has the time
	defer synctest.Wait()
	release, err := put(r.spool, message(id))
	if err != nil {
		if errors.Is(err, spool.ErrFull) != errors.Is(err, syscall.ENOSPC) {
			r.t.Errorf("got %v, want ErrFull exactly for a full disk", err)
		}
		return func(bool) {}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.accepted = append(r.accepted, id)
	return func(keep bool) {
		if !keep {
			r.mu.Lock()
			r.accepted = slices.DeleteFunc(r.accepted, func(other string) bool { return other == id })
			r.mu.Unlock()
			r.withdrawn = append(r.withdrawn, id)
		}
		release(keep)
		synctest.Wait()
	}
}

// publish publishes what it can, and lets the committer finish after each message so that the operations have one order.
func (r *faultyRun) publish() {
	if r.spool != nil {
		_, _ = r.spool.Drain(r.t.Context(), afterEach{r.session})
		synctest.Wait()
	}
}

type afterEach struct{ broker.Session }

func (s afterEach) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	defer synctest.Wait()
	return s.Session.Publish(ctx, p, done)
}

func (r *faultyRun) work() {
	r.reopen()
	r.put("a")(true)
	held := r.put("b")
	r.put("c")(false)
	r.publish()
	r.put("d")(true)
	held(true)
	r.reopen()
	r.put("e")(true)
	r.publish()
	r.put("f")(true)
	r.put("g")(true)
	r.reopen()
	r.publish()
	r.put("h")(true)
}

// finish publishes the rest on a disk that works, and returns the ids of all published messages.
func (r *faultyRun) finish() []string {
	r.disk.SetHook(nil)
	r.publish()
	r.reopen()
	if r.spool == nil {
		r.t.Fatal("the spool cannot be opened on a disk that works")
	}
	r.publish()
	if st := r.spool.Stats(); st.Messages+st.Held+st.Retrying != 0 {
		r.t.Errorf("got %+v, want an empty spool", st)
	}
	r.close()
	for _, p := range r.broker.Ready("work") {
		if diff := cmp.Diff(message(p.MessageID).Body, p.Body); diff != "" {
			r.t.Errorf("the body of %s differs:\n%s", p.MessageID, diff)
		}
	}
	return ids(r.broker.Ready("work"))
}

// withFault runs the workload. If ending is not nil, the process ends before the operation crashAt, and ending returns the
// disk of the next one. withFault returns the number of file operations.
func withFault(t *testing.T, f fault, crashAt int, ending func(*simdisk.Disk) *simdisk.Disk) (operations int) {
	synctest.Test(t, func(t *testing.T) {
		r := &faultyRun{t: t, disk: simdisk.New(), broker: fakebroker.New(), crashAt: crashAt}
		r.session = session(t, r.broker, "work")
		defer r.session.Close(t.Context())
		r.disk.SetHook(r.hook(f))
		r.work()
		operations = r.operations
		if ending == nil {
			r.checkContinued(f)
		} else {
			r.checkCrashed(ending)
		}
		if t.Failed() {
			t.Logf("the operations %v have failed with %q; the crash was before operation %d", f.numbers, f.err, crashAt)
		}
	})
	return operations
}

func (r *faultyRun) checkContinued(f fault) {
	got := r.finish()
	count := func(id string) int {
		return len(slices.DeleteFunc(slices.Clone(got), func(other string) bool { return other != id }))
	}
	extra := 0
	for _, id := range r.accepted {
		if count(id) == 0 {
			r.t.Errorf("the message %s is lost: got %q", id, got)
		}
		extra += count(id) - 1
	}
	for _, id := range r.withdrawn {
		extra += count(id)
	}
	if extra > r.unmarked || len(f.numbers) < 2 && len(got) != len(r.accepted) {
		r.t.Errorf("got %q, want %q, of which %d were reported as unmarked", got, r.accepted, r.unmarked)
	}
	if left, _ := r.disk.List("spool"); slices.ContainsFunc(left, func(name string) bool { return !strings.HasSuffix(name, ".new") }) {
		r.t.Errorf("got the files %q, want none", left)
	}
}

func (r *faultyRun) checkCrashed(ending func(*simdisk.Disk) *simdisk.Disk) {
	if r.crashed == nil {
		r.crash()
	}
	r.disk.SetHook(nil)
	r.close()
	next := &faultyRun{t: r.t, disk: ending(r.crashed), broker: fakebroker.New()}
	next.session = session(r.t, next.broker, "work")
	defer next.session.Close(r.t.Context())
	got := slices.Concat(r.published, next.finish())
	for _, id := range r.owed {
		if !slices.Contains(got, id) {
			r.t.Errorf("the message %s is lost: got %q", id, got)
		}
	}
}

// TestEachFileOperationFails fails each operation once, for a while, and together with each later one. The process then
// continues, is killed, or loses power.
func TestEachFileOperationFails(t *testing.T) {
	total := withFault(t, fault{}, 0, nil)
	random := testenv.Rand()
	endings := []func(*simdisk.Disk) *simdisk.Disk{
		(*simdisk.Disk).AfterKill, (*simdisk.Disk).AfterReboot, func(d *simdisk.Disk) *simdisk.Disk { return d.AfterPowerLoss(random) },
	}
	runs := 0
	try := func(t *testing.T, f fault) {
		withFault(t, f, 0, nil)
		for _, ending := range endings {
			withFault(t, f, f.numbers[len(f.numbers)-1]+1+random.IntN(12), ending)
		}
		runs += 1 + len(endings)
	}
	for n := 1; n <= total; n++ {
		for _, err := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
			try(t, fault{[]int{n}, err})
			try(t, fault{[]int{n, n + 1, n + 2, n + 3, n + 4, n + 5}, err})
		}
	}
	t.Run("two faults", func(t *testing.T) {
		testenv.Slow(t)
		testenv.Extended(t)
		for first := 1; first <= total; first++ {
			for second := first + 1; second <= total; second++ {
				try(t, fault{[]int{first, second}, syscall.EIO})
			}
		}
	})
	t.Logf("%d operations, %d runs", total, runs)
}
