package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// application is a database with an outbox, which is also the job store.
type application struct {
	t    *testing.T
	db   *sql.DB // a superuser's connections
	sent int
}

func newApplication(t *testing.T, server, name string) *application {
	exec(t, open(t, server), "CREATE DATABASE "+name)
	a := &application{t: t, db: open(t, server+"&application_name=test&options=-c%20default_transaction_read_only%3Doff&dbname="+name)}
	exec(t, a.db, outbox.PostgresSchema)
	return a
}

// works commits jobs to the outbox, and waits until all jobs so far are recorded as done.
func (a *application) works() {
	a.t.Helper()
	a.send()
	testenv.Eventually(a.t, "all jobs are done", func() (bool, any) {
		var done int
		err := a.db.QueryRowContext(a.t.Context(), "SELECT COUNT(*) FROM magne_job WHERE state = 'done'").Scan(&done)
		return done == a.sent, fmt.Sprint(done, err)
	})
}

func (a *application) send() {
	exec(a.t, a.db, `INSERT INTO magne_outbox (job) SELECT '{"queue": "work", "task": "work", "args": [1]}' FROM generate_series(1, 50)`)
	a.sent += 50
}

func (a *application) disconnect() {
	exec(a.t, a.db, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND application_name <> 'test' AND backend_type = 'client backend'")
}

func setup(url string) instance.Setup {
	return instance.Setup{Top: fmt.Sprintf("store: {url: %[1]q}\noutboxes: {shop: {url: %[1]q}}", url), Pools: "work: {store: true, tasks: {work: {builtin: echo}}}"}
}

func awaitStatus(t *testing.T, a *instance.App, texts ...string) {
	t.Helper()
	for _, text := range texts {
		testenv.Eventually(t, "status shows "+text, func() (bool, any) {
			out := instance.CommandIn(t, a.Dir, nil, nil, "status", "--socket", a.Socket).Stdout
			return strings.Contains(out, text), out
		})
	}
}

func TestProduction(t *testing.T) {
	t.Parallel()
	server := testenv.StartPostgres(t).URL
	for name, test := range map[string]func(*testing.T, string){
		"read-only period":              testReadOnlyProgram,
		"read-only period with library": testReadOnlyLibrary,
		"slow writes":                   testSlowStore,
		"PgBouncer":                     testPgBouncer,
		"grants and a new login":        testGrantsAndLogin,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, server) })
	}
}

// readOnlyPeriod leaves the instance with read-only connections while new ones can write, as after a
// failover whose address has changed late.
func (a *application) readOnlyPeriod(name string, awaitWarnings func()) {
	a.works()
	exec(a.t, a.db, "ALTER DATABASE "+name+" SET default_transaction_read_only = on")
	a.disconnect()
	a.send()
	awaitWarnings()
	exec(a.t, a.db, "ALTER DATABASE "+name+" RESET default_transaction_read_only")
	a.works()
}

func testReadOnlyProgram(t *testing.T, server string) {
	app := newApplication(t, server, "program")
	a := instance.Start(t, setup(strings.Replace(server, "postgres:", "postgresql+asyncpg:", 1)+"&dbname=program&keepalives=1&keepalives_idle=30&gssencmode=disable"))
	app.readOnlyPeriod("program", func() { awaitStatus(t, a, "store_unavailable", "outbox_failing", "read-only") })
}

func testReadOnlyLibrary(t *testing.T, server string) {
	app, db := newApplication(t, server, "library"), must(sql.Open("pgx", server+"&dbname=library"))(t)
	t.Cleanup(func() { _ = db.Close() })
	o := options(t, "", db)
	o.Outbox = db
	m := must(magne.Start(limited(t), o, magne.Job[int]{Name: "work"}.Do(func(context.Context, int) error { return nil })))(t)
	t.Cleanup(func() { _ = m.Stop(context.Background()) })
	app.readOnlyPeriod("library", func() {
		testenv.Eventually(t, "both warn", func() bool {
			return warned(m.System(), "store_unavailable", "read-only") && warned(m.System(), "outbox_failing", "read-only")
		})
	})
}

func testSlowStore(t *testing.T, server string) {
	app := newApplication(t, server, "slow")
	a := instance.Start(t, setup(server+"&dbname=slow"))
	app.works()
	exec(t, app.db, `CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); RETURN NULL; END';
		CREATE TRIGGER delay BEFORE INSERT ON magne_job EXECUTE FUNCTION delay()`)
	for range 10 {
		app.send()
	}
	awaitStatus(t, a, "store_slow")
	instance.Contains(t, instance.CommandIn(t, a.Dir, nil, nil, "why", "work", "--socket", a.Socket).Stdout, "is slow: a write takes")
}

func testPgBouncer(t *testing.T, server string) {
	program, err := osexec.LookPath("pgbouncer")
	if err != nil {
		program = testenv.Program(t, "/usr/sbin/pgbouncer")
	}
	app, at, address := newApplication(t, server, "pooled"), must(url.Parse(server))(t).Query(), instance.FreeAddress(t)
	_, port, _ := strings.Cut(address, ":")
	ini := filepath.Join(at.Get("host"), "pgbouncer.ini") // the server's user can read this directory
	text := fmt.Sprintf("[databases]\npooled = host=%s port=%s user=magne\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\nunix_socket_dir =\n"+
		"auth_type = any\npool_mode = transaction\ndefault_pool_size = 2\n", at.Get("host"), at.Get("port"), port)
	if err := os.WriteFile(ini, []byte(text), 0o644); err != nil { // PgBouncer runs as another user
		t.Fatal(err)
	}
	cmd := osexec.CommandContext(t.Context(), program, ini)
	if os.Geteuid() == 0 {
		cmd.Args = []string{program, "-u", "postgres", ini}
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	pooled := "postgres://magne@" + address + "/pooled"
	db := open(t, pooled)
	testenv.Eventually(t, "PgBouncer answers", func() (bool, any) { err := db.PingContext(t.Context()); return err == nil, err })
	a := instance.Start(t, setup(pooled))
	app.works()
	app.works()
	want(t, "the log mentions a prepared statement", strings.Contains(a.Stderr.String(), "prepared statement"), false)
}

func testGrantsAndLogin(t *testing.T, server string) {
	app, file := newApplication(t, server, "granted"), filepath.Join(t.TempDir(), "url")
	login := func(user string) {
		if err := os.WriteFile(file, []byte(server+"&dbname=granted&user="+user), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	exec(t, app.db, "CREATE ROLE first LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT SELECT, UPDATE, DELETE ON magne_outbox TO first")
	login("first")
	a := instance.Launch(t, setup("file:"+file))
	awaitStatus(t, a, "magne-actors job schema")
	exec(t, app.db, instance.Command(t, nil, "job", "schema", "first").Want(t, 0).Stdout)
	app.works()

	exec(t, app.db, "CREATE ROLE second LOGIN IN ROLE first; ALTER ROLE first NOLOGIN")
	login("second")
	app.disconnect()
	app.works()
}

func testManyWaiters(t *testing.T, db *sql.DB) {
	s, other, ctx := running(t, db, store.Options{}), must(store.Open(t.Context(), db, store.Options{}))(t), limited(t)
	var all sync.WaitGroup
	for i := range 2000 {
		all.Go(func() {
			if r, err := []*store.Store{s, other}[i%2].Wait(ctx, fmt.Sprint(i%25)); err != nil || string(r.Result) != fmt.Sprint(i%25) {
				t.Errorf("job %d: got %+v, %v, want its result", i%25, r, err)
			}
		})
	}
	for i := range 25 {
		finish(s, claim(t, s, store.Job{ID: fmt.Sprint(i)}, store.Run), store.Outcome{State: store.Done, Result: fmt.Append(nil, i)})
	}
	all.Wait()
	ended, cancel := context.WithCancel(ctx)
	cancel()
	want(t, "the state after the context has ended", must(s.Wait(ended, "none"))(t).State, store.Unknown)
}
