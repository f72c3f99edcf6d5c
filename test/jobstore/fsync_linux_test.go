package jobstore

import (
	"database/sql"
	"fmt"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// thinVolume is ext4 on a loop device whose file is on a tmpfs. While that is full, an fsync of new blocks fails.
type thinVolume struct {
	t         *testing.T
	pool, dir string
}

func (v thinVolume) run(args ...string) {
	v.t.Helper()
	if out, err := osexec.CommandContext(v.t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
		v.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

func newThinVolume(t *testing.T, root string) thinVolume {
	v := thinVolume{t, filepath.Join(root, "pool"), filepath.Join(root, "volume")}
	image := filepath.Join(v.pool, "image")
	v.run("mkdir", v.pool, v.dir)
	v.run("mount", "-t", "tmpfs", "-o", "size=48m", "pool", v.pool)
	v.run("truncate", "-s", "256m", image)
	// The journal and the tables get their blocks now, so that only the data of files fails.
	v.run("mkfs.ext4", "-q", "-b", "4096", "-N", "64", "-J", "size=4", "-E", "lazy_itable_init=0,lazy_journal_init=0", image)
	v.run("fallocate", "-l", "8m", image)
	v.run("fallocate", "-o", "128m", "-l", "8m", image)
	v.run("mount", "-o", "loop", image, v.dir)
	v.run("fstrim", v.dir)
	v.writeSingleBlocks()
	return v
}

// writeSingleBlocks makes each write succeed or fail as a whole. The loop driver of Linux 6.18 reports success for
// a write of which only the first blocks have fitted.
func (v thinVolume) writeSingleBlocks() {
	info := must(os.Stat(v.dir))(v.t)
	device := info.Sys().(*syscall.Stat_t).Dev
	setting := fmt.Sprintf("/sys/dev/block/%d:%d/queue/max_sectors_kb", unix.Major(device), unix.Minor(device))
	old, err := os.ReadFile(setting)
	if err != nil || os.WriteFile(setting, []byte("4"), 0) != nil {
		v.t.Skip("not applicable: it needs to limit the size of a loop device's requests")
	}
	v.t.Cleanup(func() { _ = os.WriteFile(setting, old, 0) }) // the setting outlasts this use of the device
}

func (v thinVolume) fail() {
	_ = os.WriteFile(filepath.Join(v.pool, "filler"), make([]byte, 48<<20), 0o600) // it ends with ENOSPC
}

func (v thinVolume) repair() { v.run("rm", filepath.Join(v.pool, "filler")) }

// afterPowerFailure returns a directory with what the device has now.
func (v thinVolume) afterPowerFailure() string {
	dir := v.dir + "-copy"
	v.run("mkdir", dir)
	v.run("cp", filepath.Join(v.pool, "image"), dir+".image")
	v.run("mount", "-o", "loop", dir+".image", dir)
	return dir
}

// Each case leaves claims in SQLite's log whose write has failed, and returns the store that continues.
var failedSyncs = map[string]func(t *testing.T, s *jobstore.Store, db *sql.DB, v thinVolume) *jobstore.Store{
	"commit": func(t *testing.T, s *jobstore.Store, _ *sql.DB, v thinVolume) *jobstore.Store {
		_, err := s.Cancel(t.Context(), "during")
		storetest.WantError(t, err, "disk I/O error")
		v.repair()
		return s
	},
	"checkpoint": func(t *testing.T, s *jobstore.Store, db *sql.DB, v thinVolume) *jobstore.Store {
		_, _ = db.ExecContext(t.Context(), "PRAGMA wal_checkpoint(PASSIVE)")
		v.repair()
		return s
	},
	"restart": func(t *testing.T, s *jobstore.Store, _ *sql.DB, v thinVolume) *jobstore.Store {
		_, err := s.Cancel(t.Context(), "during")
		storetest.WantError(t, err, "disk I/O error")
		v.repair()
		return storetest.Start(t, storetest.Open(t, "sqlite:"+filepath.Join(v.dir, "jobs.db")), jobstore.Options{})
	},
}

// TestFailedSync runs itself again in a mount namespace, whose end removes the mounts and the loop devices.
func TestFailedSync(t *testing.T) {
	t.Parallel()
	testenv.Slow(t)
	for name, failSync := range failedSyncs {
		t.Run(name, func(t *testing.T) {
			if root := os.Getenv("THIN_VOLUME"); root != "" {
				testFailedSync(t, newThinVolume(t, root), failSync)
				return
			}
			control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
			if err != nil || control.Close() != nil || osexec.CommandContext(t.Context(), "unshare", "-m", "mkfs.ext4", "-V").Run() != nil {
				t.Skip("not applicable: it needs root, loop devices and mkfs.ext4")
			}
			again := osexec.CommandContext(t.Context(), "unshare", "-m", os.Args[0], "-test.run=^"+t.Name()+"$")
			again.Env = append(os.Environ(), "THIN_VOLUME="+t.TempDir())
			if out, err := again.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}

func testFailedSync(t *testing.T, v thinVolume, failSync func(*testing.T, *jobstore.Store, *sql.DB, thinVolume) *jobstore.Store) {
	db := storetest.Open(t, "sqlite:"+filepath.Join(v.dir, "jobs.db"))
	db.SetMaxOpenConns(2) // the reader's, and one for all else: Linux reports a failure once to each
	s := storetest.Start(t, db, jobstore.Options{})
	suspend := func(id string) {
		testenv.Eventually(t, "the job is claimed", func() bool {
			c, decision, _ := s.Claim(t.Context(), jobstore.Job{ID: id, Queue: "q"})
			return c != nil && decision == jobstore.Run && storetest.Suspend(s, c, jobstore.StepSleep, "pause", time.Hour)
		})
	}
	suspend("before")
	reader := must(db.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true}))(t) // as during a backup
	defer reader.Rollback()
	want(t, "read", reader.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM magne_job").Scan(new(int)), nil)
	v.fail()
	for i := range 10 {
		_, _, _ = s.Claim(t.Context(), jobstore.Job{ID: "claim-" + strconv.Itoa(i), Queue: "q", Args: strings.Repeat("x", 4000)})
	}
	s = failSync(t, s, db, v)
	for i := range 19 {
		suspend("after-" + strconv.Itoa(i))
	}
	rebooted := storetest.Open(t, "sqlite:"+filepath.Join(v.afterPowerFailure(), "jobs.db"))
	want(t, "suspended jobs", storetest.CountRows(t, rebooted, "magne_suspended"), 20)
}
