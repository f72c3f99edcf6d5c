package jobstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file tests what can happen to the SQLite file of the default set-up, and follows each remedy.

func defaultSetup() instance.Setup {
	return instance.Setup{Pools: "work: {store: true, tasks: {hello: {builtin: echo}}}"}
}

func runJob(a *instance.App, id string) {
	a.Look(0, "publish", "--id", id, "hello")
	a.Look(0, "job", "wait", "--timeout", "1h", id)
}

func awaitWarning(a *instance.App, text string) {
	a.Until("a warning says "+text, func(root *supervisor.Node, _ int) bool {
		return root != nil && strings.Contains(fmt.Sprint(supervisor.Warnings(root)), text)
	})
}

func removeFiles(t *testing.T, names ...string) {
	for _, name := range names {
		want(t, "remove", os.RemoveAll(name), nil)
	}
}

func TestDeletedFile(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, defaultSetup())
	files := database.Files(filepath.Join(a.Data(), "jobs.db"))
	for i, deleted := range [][]string{files, files[:1], files[1:2]} {
		id := fmt.Sprint("job", i)
		runJob(a, id)
		removeFiles(t, deleted...)
		awaitWarning(a, "Restart the instance. It has saved")
		a.Kill()
		a.Again(t, defaultSetup())
		a.Healthy()
		instance.Contains(t, a.Look(0, "job", "status", id), "done")
		want(t, "store_lost is raised", strings.Contains(a.Stderr.String(), "store_lost"), false)
	}

	a.Stop()
	removeFiles(t, files...)
	a.Again(t, defaultSetup())
	want(t, "exit status without the store", a.Wait(), 2)
	a.Says("cancelled jobs would run")
	removeFiles(t, filepath.Join(a.Data(), "store-id"))
	a.Again(t, defaultSetup())
	a.Healthy()
}

func TestNoDurableWriteSucceedsInAMovedFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	s := must(jobstore.Open(t.Context(), storetest.Open(t, "sqlite:"+path), jobstore.Options{}))(t)
	cancel := func(id string, expected error) {
		t.Helper()
		if _, err := s.Cancel(t.Context(), id); !errors.Is(err, expected) {
			t.Errorf("%s: got %v, want %v", id, err, expected)
		}
	}
	want(t, "move", os.Rename(path, path+".moved"), nil)
	cancel("moved", dbfault.ErrDeleted)
	want(t, "move back", os.Rename(path+".moved", path), nil)
	cancel("back", nil)
	want(t, "copies", len(must(filepath.Glob(path+".*"))(t)), 0)

	removeFiles(t, path)
	want(t, "replace", os.WriteFile(path, nil, 0o600), nil)
	cancel("replaced", dbfault.ErrReplaced)
	want(t, "logs of the old file", len(must(filepath.Glob(path+"-*"))(t)), 0)
	removeFiles(t, filepath.Dir(path))
	cancel("without a directory", dbfault.ErrNotSaved)
}

func TestDamagedFile(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, defaultSetup())
	path := filepath.Join(a.Data(), "jobs.db")
	runJob(a, "before")
	a.Stop()
	data := must(os.ReadFile(path))(t)

	want(t, "damage the header", os.WriteFile(path, append(make([]byte, 100), data[100:]...), 0o600), nil)
	a.Again(t, defaultSetup())
	want(t, "exit status", a.Wait(), 1)
	instance.Contains(t, a.Stderr.String(), path, "Restore a backup")

	want(t, "restore the header", os.WriteFile(path, data, 0o600), nil)
	clearRootPage(t, path, "magne_job_task")
	instance.Contains(t, instance.Command(t, nil, "doctor", "-c", a.Config).Stdout, ".clone", "backup-and-restore")
	a.Again(t, defaultSetup())
	a.UntilNode("router:work", "the pool consumes", func(n *supervisor.Node) bool { return n.State == "consuming" })
	a.Look(0, "publish", "--id", "during", "hello")
	awaitWarning(a, ".clone")
	a.Stop()

	if _, err := osexec.LookPath("sqlite3"); err != nil {
		t.Skip("the remedy needs sqlite3")
	}
	const remedy = "mkdir old && mv jobs.db* old && sqlite3 old/jobs.db '.clone jobs.db'"
	must(instance.Prepare(a.Data(), testenv.Program(t, "sh"), "-c", remedy).Output())(t)
	a.Again(t, defaultSetup())
	a.Healthy()
	a.Look(0, "job", "wait", "--timeout", "1h", "during")
	a.Look(0, "job", "status", "before")
}

func TestFilesArePrivate(t *testing.T) {
	t.Parallel()
	a := defaultSetup().Write(t)
	want(t, "mkdir", os.Mkdir(a.Data(), 0o755), nil)
	want(t, "a file that everybody can read", os.WriteFile(filepath.Join(a.Data(), "jobs.db"), nil, 0o644), nil)
	storetest.Exec(t, storetest.Open(t, "sqlite:"+filepath.Join(a.Dir, "new.db")), "CREATE TABLE t (a)")
	a.Again(t, defaultSetup())
	a.Healthy()
	runJob(a, "a")
	want(t, "walk", filepath.Walk(a.Dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil && name != a.Data() {
			want(t, "the rights of others to "+name, info.Mode()&0o077, 0)
		}
		return nil
	}), nil)
	want(t, ".gitignore", string(must(os.ReadFile(filepath.Join(a.Data(), ".gitignore")))(t)), "*\n")
}

func TestLogShrinks(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	db := storetest.Open(t, "sqlite:"+path)
	storetest.Exec(t, db, "CREATE TABLE t AS SELECT zeroblob(10 << 20)")
	storetest.Exec(t, db, "INSERT INTO t VALUES (1)")
	want(t, "size of the log", must(os.Stat(path+"-wal"))(t).Size(), 8<<20)
}
