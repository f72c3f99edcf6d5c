package engine_test

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/internal/filesys"
	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

// TestDiskFaultsDuringARepair fails each file operation of a repair, which is then repeated. The result must survive
// a reboot, and hold as many messages as after a repair without a fault.
func TestDiskFaultsDuringARepair(t *testing.T) {
	const segment = "0000000002.seg"
	flip := func(off int) func([]byte) []byte {
		return func(b []byte) []byte {
			b[off] ^= 0xff
			return b
		}
	}
	for _, c := range []struct {
		name, file string
		damage     func([]byte) []byte
	}{
		{"message", segment, flip(200)},
		{"header", segment, flip(3)},
		{"truncated segment", segment, func(b []byte) []byte { return b[:len(b)/2] }},
		{"missing segment", segment, func([]byte) []byte { return nil }},
		{"journal", "journal", flip(70)},
		{"header of the journal", "journal", flip(3)},
	} {
		t.Run(c.name, func(t *testing.T) {
			damaged := diskWithJobs(t)
			path := filepath.Join(sweepDir, c.file)
			if data := c.damage(damaged.ReadFile(path)); data != nil {
				damaged.WriteFile(path, data)
			} else if err := errors.Join(damaged.Remove(path), filesys.SyncDir(damaged, sweepDir)); err != nil {
				t.Fatal(err)
			}
			want, ops := repairWithFault(t, damaged, 0, false)
			for n := 1; n <= ops; n++ {
				for _, loses := range []bool{false, true} {
					if got, _ := repairWithFault(t, damaged, n, loses); got != want {
						t.Errorf("operation %d: got %d messages, want %d", n, got, want)
					}
				}
			}
			t.Logf("%d runs", 2*ops)
		})
	}
}

func diskWithJobs(t *testing.T) *simdisk.Disk {
	t.Helper()
	disk := simdisk.New()
	synctest.Test(t, func(t *testing.T) {
		c := connect(t, open(t, engine.Options{Dir: sweepDir, FS: disk, SegmentBytes: store.MinSegmentBytes}))
		c.declare("q", nil)
		disk.SetHook(func(simdisk.Op, string) error {
			<-time.After(time.Millisecond)
			return nil
		})
		// Each segment gets one of these sizes. The scanner needs a further read for the largest.
		for _, size := range []int{store.MinSegmentBytes, 1100 << 10, store.MinSegmentBytes, 10} {
			c.publish("q", "w")
			synctest.Wait() // the next messages form one group
			c.publish("q", strings.Repeat("x", 500), strings.Repeat("y", size))
			c.confirmed()
		}
		disk.SetHook(nil)
	})
	return disk
}

// repairWithFault repairs a copy of a disk whose operation n fails, followed by a power failure if loses is true. It
// returns the number of messages that are left, and the number of operations of the first attempt.
func repairWithFault(t *testing.T, damaged *simdisk.Disk, n int, loses bool) (messages, ops int) {
	t.Helper()
	disk := damaged.AfterKill()
	disk.SetHook(func(simdisk.Op, string) error {
		ops++
		if ops == n {
			return syscall.EIO
		}
		return nil
	})
	report, err := store.Check(disk, sweepDir, engine.QueueNames, true)
	if err == nil && (len(report.Problems) == 0 || 0 < n && n <= ops) {
		t.Errorf("operation %d: the repair succeeds with the problems %v", n, report.Problems)
	}
	disk.SetHook(nil)
	if loses {
		disk = disk.AfterPowerLoss(rand.New(rand.NewPCG(uint64(n), 1)))
	}
	if err != nil {
		if _, err := store.Check(disk, sweepDir, engine.QueueNames, true); err != nil {
			t.Fatalf("operation %d: the second repair: %v", n, err)
		}
	}
	e, err := engine.Open(engine.Options{Dir: sweepDir, FS: disk.AfterReboot()})
	if err != nil {
		t.Errorf("operation %d: after the repair and a reboot: %v", n, err)
		return 0, ops
	}
	defer e.Close()
	return e.Stats().Ready, ops
}
