package backup

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var (
	seeds   = flag.Int("seeds", 2, "how many workloads TestBackupsAtRandomMoments runs")
	backups = flag.Int("backups", 3, "how many backups it makes of each")
)

func TestMain(m *testing.M) { os.Exit(instance.Main(m)) }

// taken is a backup, and what had been sent before it began.
type taken struct {
	dir  string
	sent history
}

func (w *workload) backUp(t *testing.T, p *program, dir string) taken {
	t.Helper()
	sent := w.history()
	instance.Command(t, nil, "backup", dir, "--dir", p.dir, "--store", filepath.Join(p.dir, "jobs.db")).Want(t, 0)
	return taken{dir, sent}
}

// sendsMore waits until n further jobs have been sent.
func (w *workload) sendsMore(t *testing.T, n int) {
	t.Helper()
	n += len(w.history().jobs)
	testenv.Eventually(t, fmt.Sprint(n, " jobs are sent"), func() bool { return len(w.history().jobs) >= n })
}

func segments(dir string) []string {
	names, _ := filepath.Glob(filepath.Join(dir, "*.seg"))
	for i := range names {
		names[i] = filepath.Base(names[i])
	}
	return names
}

func TestBackupsAtRandomMoments(t *testing.T) {
	testenv.Slow(t)
	instance.Program(t)
	for i := range uint64(*seeds) {
		seed := testenv.Seed() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			all := takeBackups(t, seed)
			var restores sync.WaitGroup // they mostly wait, so more of them can run than -parallel allows
			for _, b := range all {
				restores.Go(func() { t.Run(filepath.Base(b.dir), b.restore) })
			}
			restores.Wait()
		})
	}
}

func takeBackups(t *testing.T, seed uint64) (all []taken) {
	root := t.TempDir()
	t.Run("workload", func(t *testing.T) {
		p := startProgram(t, t.TempDir())
		w := startWorkload(t, p, seed)
		startFiller(t, p)
		random := rand.New(rand.NewPCG(seed, 2))
		for i := range *backups {
			if i == 1 {
				testenv.Eventually(t, "the log is compacted", func() bool { return !slices.Contains(segments(p.dir), "0000000001.seg") })
			}
			w.sendsMore(t, 10+random.IntN(100))
			b := w.backUp(t, p, filepath.Join(root, fmt.Sprint("backup ", i)))
			all = append(all, b)
			if copied := segments(b.dir); !slices.Contains(segments(p.dir), copied[0]) {
				t.Logf("compaction has deleted a file of backup %d", i)
			}
		}
	})
	return all
}

func (b taken) restore(t *testing.T) {
	unfinished, err := localdata.In(b.dir).Count(t.Context())
	check(t, err)
	faults := account(t, b.dir, b.sent)
	t.Logf("%d jobs and %d signals were sent; the backup has %+v", len(b.sent.jobs), len(b.sent.signals), unfinished[workQueue])
	for _, fault := range faults {
		t.Error(fault)
	}
}

// TestCopiesFromTwoMomentsLoseJobs shows that account notices lost jobs. It combines the broker's data of one backup
// with the job store of another, which is a second older or newer.
func TestCopiesFromTwoMomentsLoseJobs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	instance.Program(t)
	root := t.TempDir()
	var first, second taken
	t.Run("workload", func(t *testing.T) {
		p := startProgram(t, t.TempDir())
		w := startWorkload(t, p, testenv.Seed())
		w.sendsMore(t, 200)
		first = w.backUp(t, p, filepath.Join(root, "first"))
		w.sendsMore(t, 100) // takes at least a second
		second = w.backUp(t, p, filepath.Join(root, "second"))
	})
	spare := filepath.Join(root, "jobs.db")
	check(t, os.Rename(filepath.Join(first.dir, "jobs.db"), spare))
	check(t, os.Rename(filepath.Join(second.dir, "jobs.db"), filepath.Join(first.dir, "jobs.db")))
	check(t, os.Rename(spare, filepath.Join(second.dir, "jobs.db")))
	var faults [2][]string
	var restores sync.WaitGroup
	for i, dir := range []string{first.dir, second.dir} {
		restores.Go(func() { t.Run(filepath.Base(dir), func(t *testing.T) { faults[i] = account(t, dir, first.sent) }) })
	}
	restores.Wait()
	t.Logf("of %d jobs, %d are lost if the broker is copied first, and %d if the job store is", len(first.sent.jobs), len(faults[0]), len(faults[1]))
	if len(faults[0])+len(faults[1]) == 0 {
		t.Error("no job was lost")
	}
}
