package jobstore

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/statedir"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestStoredCrashLogStopsItsJob starts from what release 0.11.0 has left after four crashes during one job.
// Without the crash log, that job would run again.
func TestStoredCrashLogStopsItsJob(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	state := filepath.Join(t.TempDir(), "state")
	extractStored(t, "crash/state.tar.gz", state)
	moveLastStart(t, must(filepath.Glob(filepath.Join(state, "cache-0/running/*/*.jobs")))(t)[0])
	if os.Getuid() != 0 { // the name of the cache has the uid
		want(t, "the error of renaming the cache", os.Rename(filepath.Join(state, "cache-0"), statedir.Dir(state).Cache()), nil)
	}
	setup := instance.Setup{Pools: "work: {workers: 1, tasks: {render: {builtin: echo}}}", Env: []string{"MAGNE_STATE_DIR=" + state}}
	a := setup.Write(t)
	want(t, "the error of copying the data", os.CopyFS(a.Data(), os.DirFS(filepath.Join(state, "data"))), nil)
	a.Again(t, setup)
	a.Settled("work", 1)
	instance.Contains(t, a.Look(0, "dlq", "show", "work"), "render-1", "the instance crashed repeatedly while it ran this job")
}

// moveLastStart sets the start of the last job in a crash log to the present, because a crash counts for only
// a week. An entry ends with that time and one more byte.
func moveLastStart(t *testing.T, path string) {
	t.Helper()
	data := must(os.ReadFile(path))(t)
	binary.LittleEndian.PutUint64(data[len(data)-9:], uint64(time.Now().UnixNano()))
	writeFile(t, path, data)
}
