package outbox

import (
	"errors"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestSettingsOfPostgres(t *testing.T) {
	url := testenv.StartPostgres(t).URL
	t.Run("row-level security", func(t *testing.T) { testRowSecurity(t, url) })
	t.Run("another encoding", func(t *testing.T) {
		newRig(t, url, PostgresSchema).exec("CREATE DATABASE western ENCODING 'WIN1252' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0")
		western := url + "&dbname=western"
		r := newRig(t, western+"&client_encoding=UTF8", PostgresSchema)
		r.insert("Müller")
		r.connectRelay(western)
		r.want("client_encoding=UTF8")
		r.connectRelay(western + "&client_encoding=UTF8")
		r.exec("UPDATE magne_outbox SET due = 0")
		r.want("", "Müller")
	})
}

// connectRelay replaces the relay with one that has its own URL.
func (r *rig) connectRelay(url string) {
	db, err := database.Open(url, database.Options{})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { db.Close() })
	r.Relay = r.newRelay()
	r.o.DB = db
}

func testRowSecurity(t *testing.T, url string) {
	r := newRig(t, url, PostgresSchema)
	r.exec(`CREATE ROLE relays; CREATE ROLE other; CREATE ROLE relay LOGIN IN ROLE relays;
		GRANT SELECT, UPDATE, DELETE ON magne_outbox TO relay; ALTER TABLE magne_outbox ENABLE ROW LEVEL SECURITY`)
	r.insert("a")
	r.want("", "a") // the owner needs no policy
	r.insert("b")
	r.connectRelay(url + "&user=relay")
	r.step() // a single failure raises no warning
	for _, c := range []struct{ policy, missing string }{
		{"p1 ON magne_outbox TO other", "SELECT"},
		{"p2 ON magne_outbox AS RESTRICTIVE TO relay", "SELECT"},
		{"p3 ON magne_outbox FOR SELECT TO PUBLIC", "UPDATE"},
		{"p4 ON magne_outbox FOR UPDATE TO relays", "DELETE"},
	} {
		r.exec("CREATE POLICY " + c.policy + " USING (true)")
		r.want("no policy lets this user "+c.missing, "a")
		if err := r.table.CheckAccess(t.Context()); !errors.Is(err, errNoPolicy) {
			t.Errorf("%s: CheckAccess: got %v, want errNoPolicy", c.policy, err)
		}
		if _, err := r.table.Summarize(t.Context()); (err != nil) != (c.missing == "SELECT") {
			t.Errorf("%s: Summarize: got %v, want an error only if the user cannot read", c.policy, err)
		}
	}
	if r.CaughtUp(time.Time{}) {
		t.Error("the relay claims to have published all rows")
	}
	r.exec("CREATE POLICY relay ON magne_outbox TO relay USING (true)")
	r.want("", "a", "b")
	r.wantRows(0)
}
