package jobstore

import (
	"context"
	"database/sql"
	"os"
	osexec "os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/store"
)

// BenchmarkIdleHour measures the CPU time of TestIdleHour. It runs that test in a process of its own,
// because a benchmark cannot start a synctest bubble.
func BenchmarkIdleHour(b *testing.B) {
	var seconds []float64
	for b.Loop() {
		test := osexec.CommandContext(b.Context(), os.Args[0], "-test.run=^TestIdleHour$")
		if output, err := test.CombinedOutput(); err != nil {
			b.Fatalf("%v\n%s", err, output)
		}
		seconds = append(seconds, (test.ProcessState.UserTime() + test.ProcessState.SystemTime()).Seconds())
	}
	report(b, map[string]float64{"cpu-s": median(seconds)})
}

// TestIdleHour runs a job after a simulated hour without any. It opens the store as an application's test does.
func TestIdleHour(t *testing.T) {
	testenv.Slow(t) // it is the workload of a benchmark
	synctest.Test(t, func(t *testing.T) {
		db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "jobs.db")+"?_pragma=journal_mode(WAL)")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		records, err := store.Open(t.Context(), db, store.Options{})
		if err != nil {
			t.Fatal(err)
		}
		double := magne.Func[int, int]{Name: "double"}
		m := magnetest.StartWith(t, magne.Options{Store: records}, double.Do(func(_ context.Context, n int) (int, error) { return 2 * n, nil }))

		<-time.After(time.Hour)

		if n, err := double.Call(t.Context(), m, 21); n != 42 || err != nil {
			t.Fatalf("the job returned %d, %v", n, err)
		}
	})
}
