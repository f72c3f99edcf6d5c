package jobstore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// extractStored extracts an archive of test/surface/stored into a new directory.
func extractStored(t *testing.T, archive, dir string) {
	t.Helper()
	want(t, "the error of creating the directory", os.Mkdir(dir, 0o700), nil)
	tar := exec.CommandContext(t.Context(), testenv.Program(t, "tar"), "-xzf", testenv.File(t, "test/surface/stored/"+archive), "-C", dir)
	if out, err := tar.CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
}

// upgradedApp returns a copy of a stored application that imports today's package in place of its release's single
// file, so that today's SDK continues its jobs.
func upgradedApp(t *testing.T, file string) string {
	t.Helper()
	text := bytes.ReplaceAll(must(os.ReadFile(file))(t), []byte("from magne_worker "), []byte("from magne_actors "))
	text = bytes.ReplaceAll(text, []byte("/magne-worker.js"), nil)
	upgraded := filepath.Join(t.TempDir(), filepath.Base(file))
	want(t, "the error of writing the application", os.WriteFile(upgraded, text, 0o600), nil)
	return upgraded
}

// TestStoredBackupIsRestored finishes the jobs in a backup by release 0.11.0. A result says "old" for the
// work of that release, and "new" for that of today's code.
func TestStoredBackupIsRestored(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	folder := testenv.File(t, "test/surface/stored/backup")
	process := must(json.Marshal(map[string]any{
		"command": []string{testenv.Program(t, "python3"), "-B", upgradedApp(t, filepath.Join(folder, "app.py"))},
		"env":     map[string]string{"CODE": "new", "PYTHONPATH": testenv.File(t, "sdk/python")},
	}))(t)
	setup := instance.Setup{
		Pools: fmt.Sprintf("work: {mode: process, workers: 1, store: true, retry: {max_attempts: 1}, start_timeout: 2m, process: %s}", process),
	}
	a := setup.Write(t)
	extractStored(t, "backup/backup.tar.gz", a.Data())
	db := storetest.Open(t, "sqlite:"+filepath.Join(a.Data(), "jobs.db"))
	moveAndCompare(t, db, must(os.ReadFile(filepath.Join(folder, "records.jsonl")))(t))
	a.Again(t, setup)
	a.Healthy()

	wantResults(t, a, map[string]string{"mail-1": "old mail for Müller 😀", "mail-2": "new mail for ada", "mail-3": "new mail for bob"})
	a.Look(0, "job", "signal", "order-1", "approved", `"by ada"`)
	instance.Contains(t, a.Look(0, "dlq", "show", "work"), "invoice-1", "no address")
	a.Look(0, "dlq", "replay", "work", "--all")
	wantResults(t, a, map[string]string{"order-1": "old payment, by ada", "invoice-1": "new invoice"})
}
