package outbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// rig is a table with a relay whose broker the test controls. The test calls the relay's passes itself.
type rig struct {
	*Relay
	t      *testing.T
	db     *sql.DB
	schema string
	down   error                 // returned by Options.Ready
	answer func(id string) error // the broker's answer to a message

	mu   sync.Mutex
	sent []string
}

func newRig(t *testing.T, url, schema string) *rig {
	t.Helper()
	db, err := database.Open(url, database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	r := &rig{t: t, db: db, schema: schema, answer: func(string) error { return nil }}
	r.Relay = r.newRelay()
	r.exec("DROP TABLE IF EXISTS magne_outbox;" + schema)
	return r
}

func (r *rig) newRelay() *Relay {
	return New(Options{
		Name: "shop", DB: r.db, Ready: func() error { return r.down },
		Encode: func(j *task.Job, _ time.Time) (*broker.Publication, error) {
			return &broker.Publication{Properties: broker.Properties{MessageID: j.ID}}, nil
		},
		Publish: func(_ context.Context, all []*broker.Publication, done func([]error)) {
			errs := make([]error, len(all))
			for i, p := range all {
				r.mu.Lock()
				r.sent = append(r.sent, p.MessageID)
				r.mu.Unlock()
				errs[i] = r.answer(p.MessageID)
			}
			done(errs)
		},
	})
}

func (r *rig) exec(statement string, args ...any) {
	r.t.Helper()
	if _, err := r.db.ExecContext(r.t.Context(), statement, args...); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) insert(ids ...string) {
	r.t.Helper()
	for _, id := range ids {
		r.exec(Insert, fmt.Sprintf(`{"queue":"q","task":"t","id":%q}`, id))
	}
}

// step runs one pass, and returns the kinds and causes of the warnings.
func (r *rig) step() string {
	r.nextCount = time.Time{}
	_, err := r.pass(r.t.Context())
	r.report(err)
	var n supervisor.Node
	r.Inspect(&n)
	text := ""
	for _, w := range n.Warnings {
		text += w.Kind + ": " + w.Cause
	}
	return text
}

// want runs one pass, and checks its warning and all ids that have been sent so far.
func (r *rig) want(warning string, sent ...string) {
	r.t.Helper()
	if got := r.step(); !strings.Contains(got, warning) || warning == "" && got != "" {
		r.t.Errorf("warnings: got %q, want %q", got, warning)
	}
	if diff := cmp.Diff(sent, r.sent); diff != "" {
		r.t.Errorf("sent (-want +got):\n%s", diff)
	}
}

func (r *rig) wantRows(n int) []Row {
	r.t.Helper()
	rows, err := r.table.List(r.t.Context(), false, 1000)
	if err != nil || len(rows) != n {
		r.t.Fatalf("got %d rows and %v, want %d", len(rows), err, n)
	}
	return rows
}

func TestRelay(t *testing.T) {
	for name, schema := range map[string]string{"sqlite": SQLiteSchema, "postgres": PostgresSchema} {
		t.Run(name, func(t *testing.T) {
			url := "sqlite:" + filepath.Join(t.TempDir(), "shop.db")
			if name == "postgres" {
				url = testenv.Postgres(t)
			}
			for name, test := range relayTests() {
				t.Run(name, func(t *testing.T) { test(newRig(t, url, schema)) })
			}
			t.Run("a stopping relay finishes its batch", func(t *testing.T) {
				test := func(t *testing.T) { testStoppingRelay(newRig(t, url, schema)) }
				if name == "sqlite" {
					synctest.Test(t, test) // a busy machine could exceed stopTimeout
				} else {
					test(t)
				}
			})
		})
	}
}

func testStoppingRelay(r *rig) {
	ctx, stop := context.WithCancel(r.t.Context())
	r.answer = func(string) error {
		stop()
		return nil
	}
	r.insert("a")
	r.Run(ctx)
	r.wantRows(0)
}

func relayTests() map[string]func(*rig) {
	return map[string]func(*rig){
		"only confirmed rows are deleted": func(r *rig) {
			r.answer = func(id string) error {
				return map[string]error{"refused": broker.ErrRefused, "lost": broker.ErrUnknown, "unroutable": broker.ErrUnroutable}[id]
			}
			r.insert("a")
			r.exec(Insert, "not JSON")
			r.insert("refused", "lost", "unroutable", "b")
			r.want("outbox_rows_failing: 3 rows of the outbox cannot be published. The first has seq 2: the row is not a valid job", "a", "refused", "lost", "unroutable", "b")
			rows := r.wantRows(4)
			if !strings.Contains(rows[1].Error, "broker refused") || rows[2].Error != "" || !strings.Contains(rows[3].Error, `queue "q" does not exist`) {
				r.t.Errorf("got the rows %+v", rows)
			}
			r.answer, r.sent = func(string) error { return nil }, nil
			r.exec("DELETE FROM magne_outbox WHERE seq = 2; UPDATE magne_outbox SET due = 0")
			r.want("", "refused", "lost", "unroutable")
			r.wantRows(0)
		},
		"rows wait for the broker": func(r *rig) {
			r.down = errors.New("no connection")
			r.insert("a")
			r.exec("UPDATE magne_outbox SET created = created - 6000")
			r.want("The cause: no connection.")
			r.down = nil
			r.want("", "a")
		},
		"a missing table": func(r *rig) {
			r.exec("DROP TABLE magne_outbox")
			r.want("")
			r.want("outbox_failing: No jobs are published from the outbox, because the table magne_outbox does not exist")
			r.exec(r.schema)
			r.insert("a")
			r.want("", "a")
		},
		"a failed delete is repeated without publishing again": func(r *rig) {
			r.answer = func(string) error {
				r.exec("UPDATE magne_outbox SET due = 0; ALTER TABLE magne_outbox RENAME TO hidden")
				return nil
			}
			r.insert("a")
			r.want("", "a")
			r.exec("ALTER TABLE hidden RENAME TO magne_outbox")
			r.answer = func(string) error { return nil }
			r.want("", "a")
			r.wantRows(0)
		},
		"a new row with the same seq is not deleted": func(r *rig) {
			r.insert("old")
			r.exec("UPDATE magne_outbox SET created = created - 1")
			r.answer = func(string) error {
				r.exec("DROP TABLE magne_outbox;" + r.schema)
				r.insert("new")
				return nil
			}
			r.want("", "old")
			r.wantRows(1)
		},
		"a batch is limited in size": func(r *rig) {
			for range 3 {
				r.exec(Insert, strings.Repeat("é", 4<<20)) // 8 MiB
			}
			// Bypass the relay, whose timeout a busy machine can exceed with this much data.
			table, err := Open(r.t.Context(), r.db)
			if err != nil {
				r.t.Fatal(err)
			}
			if rows, err := table.claim(r.t.Context(), lease); len(rows) != 2 {
				r.t.Errorf("got %d rows and %v, want 2", len(rows), err)
			}
		},
		"only a later search without rows counts as caught up": func(r *rig) {
			r.step()
			if !r.CaughtUp(time.Time{}) || r.CaughtUp(time.Now()) {
				r.t.Error("want the relay caught up only with the time before its search")
			}
			r.insert("a")
			inserted := time.Now()
			r.step()
			if r.CaughtUp(inserted) {
				r.t.Error("the relay is caught up although it has found a row")
			}
		},
		"relays share the rows": func(r *rig) {
			r.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1600)
				INSERT INTO magne_outbox (job) SELECT '{"queue":"q","task":"t"}' FROM n`)
			var all sync.WaitGroup
			for range 3 {
				all.Go(func() {
					relay := r.newRelay()
					for !relay.CaughtUp(time.Time{}) {
						if _, err := relay.pass(r.t.Context()); err != nil {
							r.t.Error(err)
							return
						}
					}
				})
			}
			all.Wait()
			slices.Sort(r.sent)
			if n, distinct := len(r.sent), len(slices.Compact(r.sent)); n != 1600 || distinct != n {
				r.t.Errorf("got %d messages with %d ids, want 1600 of each", n, distinct)
			}
		},
	}
}

// During development, an application's SQLite file is often deleted and created again.
func TestReplacedSQLiteFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "shop.db")
	create := func(id string) {
		db, err := sql.Open("sqlite", path)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		app := &rig{t: t, db: db}
		app.exec(SQLiteSchema)
		app.insert(id)
	}
	create("old")
	db, err := database.Open("sqlite:"+path, database.Options{Existing: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	ctx, stop := context.WithTimeout(t.Context(), testenv.Timeout)
	defer stop()
	r := &rig{t: t, db: db, answer: func(string) error { return nil }}
	r.Relay = r.newRelay()
	r.want("", "old")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	create("new")
	r.answer = func(string) error { stop(); return nil }
	r.Run(ctx)
	r.want("", "old", "new")
}
