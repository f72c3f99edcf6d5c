package jobstore

import (
	"os"
	osexec "os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestFullDisk runs itself again in a mount namespace, where it can mount a small disk.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	dir := os.Getenv("SMALL_DISK")
	if dir == "" {
		dir = t.TempDir()
		if err := osexec.CommandContext(t.Context(), "unshare", "-rm", "mount", "-t", "tmpfs", "small", dir).Run(); err != nil {
			t.Skip("cannot mount a file system: ", err)
		}
		again := osexec.CommandContext(t.Context(), "unshare", "-rm", os.Args[0], "-test.run=^TestFullDisk$")
		again.Env = append(os.Environ(), "SMALL_DISK="+dir)
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	want(t, "mount", syscall.Mount("small", dir, "tmpfs", 0, "size=16m"), nil)
	path := filepath.Join(dir, "jobs.db")
	db := storetest.Open(t, "sqlite:"+path)
	s := storetest.Start(t, db, jobstore.Options{})
	result := []byte(strconv.Quote(strings.Repeat("x", 60_000)))
	for i := 0; s.Outage() == nil; i++ {
		if c, _, err := s.Claim(t.Context(), jobstore.Job{ID: strconv.Itoa(i), Queue: "q"}); err == nil {
			s.Finish(c, jobstore.Outcome{State: jobstore.Done, Result: result}, func(bool) {})
		}
	}
	testenv.Eventually(t, "the store is full", func() bool {
		o := s.Outage()
		if o != nil {
			instance.Contains(t, dbfault.StoreRemedy(o.Err), "lower store.keep")
		}
		return o != nil
	})

	storetest.Start(t, db, jobstore.Options{Keep: time.Millisecond})
	testenv.Eventually(t, "the store works and has freed disk space", func() (bool, any) {
		size := must(os.Stat(path))(t).Size()
		return s.Outage() == nil && size < 6<<20, size
	})
	want(t, "damage", damageOf(s), nil)
}
