package doctor_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/jobschema"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/doctor"
)

// addColumns returns the statements that jobstore.Schema leaves to an instance with SQLite.
func addColumns() string {
	var statements []string
	for _, m := range jobschema.All() {
		for _, c := range m.Columns {
			statements = append(statements, "ALTER TABLE "+c.Table+" ADD COLUMN "+c.Name+" "+c.Type)
		}
	}
	return strings.Join(statements, ";")
}

func TestStore(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	url := "sqlite:" + filepath.Join(dir, "jobs.db")
	file, err := config.Parse(strings.NewReader("version: 1\npools: {p: {store: true}}\nstore: {url: '"+url+"'}"), "magne.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	want := func(severity doctor.Severity, text string) {
		t.Helper()
		var facts doctor.Facts
		facts.AskDatabases(t.Context(), file)
		found := doctor.Judge(facts)
		for _, f := range found {
			if f.Check == "store" && f.Severity == severity && strings.Contains(f.What, text) {
				return
			}
		}
		t.Errorf("got %+v, want %s: %s", found, severity, text)
	}
	want(doctor.Error, "its directory is missing")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	want(doctor.Info, "has no tables yet")
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("doctor has created %v", files)
	}
	db, err := database.Open(url, database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for _, step := range []struct {
		sql      string
		severity doctor.Severity
		text     string
	}{
		{"CREATE TABLE other (n)", doctor.Info, "has no tables yet"},
		{jobstore.Schema(false), doctor.Info, "can be used"},
		{addColumns(), doctor.Info, "can be used"},
		{"ALTER TABLE magne_start RENAME TO hidden", doctor.Info, "adds the tables or columns for: backlogs"},
		{"ALTER TABLE hidden RENAME TO magne_start; DROP TRIGGER magne_suspended_deleted; DROP TABLE magne_backlog", doctor.Info, "adds the tables or columns for: backlogs"},
		{"DROP TRIGGER magne_job_deleted; DROP TABLE magne_suspended", doctor.Info, "adds the tables or columns for: steps"},
		{"UPDATE magne_meta SET version = version + 1", doctor.Error, "newer schema"},
	} {
		if _, err := db.ExecContext(t.Context(), step.sql); err != nil {
			t.Fatal(err)
		}
		want(step.severity, step.text)
	}
}
