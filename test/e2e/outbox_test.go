package e2e_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

func TestOutbox(t *testing.T) {
	t.Parallel()
	testenv.Slow(t) // the rows of a killed relay stay claimed for 10 s
	server := openShop(t, testenv.Postgres(t))
	for name, test := range map[string]func(*testing.T){
		"crashes with SQLite":     func(t *testing.T) { outboxCrashes(t, sqliteShop(t)) },
		"crashes with PostgreSQL": func(t *testing.T) { outboxCrashes(t, server.newDatabase(t, "crashes")) },
		"bad input":               func(t *testing.T) { outboxBadInput(t, server.newDatabase(t, "bad_input")) },
		"the manual's statements": func(t *testing.T) { outboxManual(t, server.newDatabase(t, "manual")) },
		"reload with replicas":    outboxReload,
		"burst":                   outboxBurst,
		"burst that leaves rows":  outboxFailsDuringBurst,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t) })
	}
}

// shop is an application's database.
type shop struct {
	t   *testing.T
	url string
	db  *sql.DB
}

func openShop(t *testing.T, address string) *shop {
	t.Helper()
	db, err := database.Open(address, database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return &shop{t, address, db}
}

func sqliteShop(t *testing.T) *shop {
	t.Helper()
	s := openShop(t, "sqlite:"+filepath.Join(t.TempDir(), "shop.db"))
	s.db.SetMaxOpenConns(1) // SQLite's lock is not fair, so several writers can starve one another
	return s
}

func (s *shop) newDatabase(t *testing.T, name string) *shop {
	t.Helper()
	s.exec("DROP DATABASE IF EXISTS " + name)
	s.exec("CREATE DATABASE " + name)
	u, _ := url.Parse(s.url)
	u.Path = "/" + name
	return openShop(t, u.String())
}

func (s *shop) exec(statement string, args ...any) {
	s.t.Helper()
	if _, err := s.db.ExecContext(s.t.Context(), statement, args...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) dialect() string { return strings.Split(s.url, ":")[0] }

func (s *shop) createTable() {
	s.exec(instance.Command(s.t, nil, "outbox", "schema", s.dialect()).Want(s.t, 0).Stdout)
}

func (s *shop) insert(queue string, n int) {
	s.exec("INSERT INTO magne_outbox (job) VALUES ($1)", fmt.Sprintf(`{"queue": %q, "task": "hook", "args": [%d]}`, queue, n))
}

// until waits until a condition on the rows of the table holds.
func (s *shop) until(condition string) {
	s.t.Helper()
	testenv.Eventually(s.t, condition, func() (ok bool, seen any) {
		seen = s.db.QueryRowContext(s.t.Context(), "SELECT "+condition+" FROM magne_outbox").Scan(&ok)
		return ok, seen
	})
}

// transact runs the transactions from to to-1 on four connections, and rolls back the odd ones. With
// PostgreSQL, half of the connections use pgx without database/sql.
func (s *shop) transact(from, to int) {
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() {
			ctx, one := s.t.Context(), s.withSQL
			if s.dialect() == "postgres" && i >= 2 {
				conn, err := pgx.Connect(ctx, s.url)
				if err != nil {
					s.t.Error(err)
					return
				}
				defer conn.Close(ctx)
				one = func(ctx context.Context, n int) error { return withPgx(ctx, conn, n) }
			}
			for n := from + i; n < to; n += 4 {
				if err := one(ctx, n); err != nil {
					s.t.Errorf("transaction %d: %v", n, err)
				}
			}
		})
	}
	all.Wait()
}

func hookJob() magne.Job[int] { return magne.Job[int]{Name: "hook", Queue: "orders"} }

func (s *shop) withSQL(ctx context.Context, n int) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := hookJob().Send(ctx, magne.InTx(tx), n); err != nil || n%2 == 1 {
		return err
	}
	return tx.Commit()
}

func withPgx(ctx context.Context, conn *pgx.Conn, n int) error {
	tx, err := conn.Begin(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback(ctx)
	if _, err := hookJob().Send(ctx, magne.InPgx(tx), n); err != nil || n%2 == 1 {
		return err
	}
	return tx.Commit(ctx)
}

// fragileBroker is a broker in a process of its own that a test may freeze and kill.
type fragileBroker struct {
	url                 string
	freeze, thaw, crash func() // crash ends the broker and starts it again
}

func startFragileBroker(t *testing.T) fragileBroker {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	if os.Getenv("MAGNE_OUTBOX_RABBITMQ") == "" {
		b := instance.StartBroker(t)
		return fragileBroker{b.URL, func() { must(testenv.Freeze(b.Cmd.Process)) }, func() { must(testenv.Thaw(b.Cmd.Process)) }, func() { b.Kill(); b.Again(t) }}
	}
	n := testenv.Private(t, testenv.Options{})
	// RabbitMQ is stopped gracefully, because a new quorum queue may find no leader after a kill -9.
	return fragileBroker{n.URL, func() { must(n.Pause()) }, func() { must(n.Resume()) }, func() { must(n.Resume()); instance.RestartNode(t, n) }}
}

// outboxCrashes checks that every committed job runs and no other does, although the broker and the
// relay are killed. MAGNE_OUTBOX_TRANSACTIONS sets the number of transactions, and a non-empty
// MAGNE_OUTBOX_RABBITMQ uses a private RabbitMQ instead of the embedded broker.
func outboxCrashes(t *testing.T, s *shop) {
	total, err := strconv.Atoi(cmp.Or(os.Getenv("MAGNE_OUTBOX_TRANSACTIONS"), "120"))
	if err != nil {
		t.Fatal(err)
	}
	s.createTable()
	b, e := startFragileBroker(t), instance.NewEndpoint(t)
	setup := instance.Setup{URL: b.url, Pools: instance.Hook("orders", e.URL, ""), Top: fmt.Sprintf("outboxes: {shop: {url: %q}}", s.url)}
	a := instance.Start(t, setup)
	const part = 40

	// The queue must be in use before the broker is killed.
	s.transact(0, 2)
	e.HasDone(t, 1)
	s.until("count(*) = 0")

	// The broker dies with messages that it has not confirmed.
	b.freeze()
	s.transact(2, part)
	s.until("count(*) = 19 AND max(due) > 0")
	b.crash()
	a.Healthy()
	s.until("count(*) = 0")

	// The relay dies with claimed rows, whose messages the broker may still accept.
	b.freeze()
	s.transact(part, 2*part)
	s.until("count(*) = 20 AND max(due) > 0")
	a.Kill()
	b.thaw()
	a.Again(t, setup)

	// Both die at random moments while the application commits.
	random := testenv.Rand()
	for from := 2 * part; from < total; from += 1000 {
		var application sync.WaitGroup
		to := min(from+1000, total)
		application.Go(func() { s.transact(from, to) })
		e.HasBegun(t, (from+random.IntN(to-from))/2-part)
		if from/1000%4 == 3 {
			b.crash()
		} else {
			a.Kill()
			a.Again(t, setup)
		}
		application.Wait()
	}
	s.until("count(*) = 0")
	e.HasDone(t, total/2)
	a.Stop()
	runs, twice := e.BegunRuns(), 0
	for n := range total {
		times := runs[strconv.Itoa(n)]
		if committed := n%2 == 0; committed != (times > 0) {
			t.Errorf("transaction %d, committed %v: its job ran %d times", n, committed, times)
		}
		twice += min(1, max(0, times-1))
	}
	t.Logf("%d transactions: %d jobs ran, %d of them more than once", total, len(runs), twice)
}

// outboxBadInput takes one instance through a series of mistakes. Each must be named by all the
// commands, and must end without a restart.
func outboxBadInput(t *testing.T, s *shop) {
	u, _ := url.Parse(s.url)
	if u.Host != "" {
		t.Skip("the test changes the authentication of the server, so it needs a private one")
	}
	s.exec("SET password_encryption = 'scram-sha-256'; CREATE USER relay PASSWORD 'right-hunter2'")
	secret := filepath.Join(t.TempDir(), "url")
	write := func(file, text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(filepath.Join(u.Query().Get("host"), "pg_hba.conf"), "local all relay scram-sha-256\nlocal all all trust\n")
	s.exec("SELECT pg_reload_conf()")
	u.User = url.UserPassword("relay", "wrong-hunter2")
	write(secret, u.String())
	e := instance.NewEndpoint(t)
	a := instance.Start(t, instance.Setup{HTTP: true, Pools: instance.Hook("orders", e.URL, ""), Top: "outboxes: {shop: {url: 'file:" + secret + "', send_to: [missing]}}"})

	shown := ""
	run := func(code int, args ...string) string {
		r := instance.Command(t, nil, append(args, "-c", a.Config)...).Want(t, code)
		shown += r.Stdout + r.Stderr
		return r.Stdout + r.Stderr
	}
	warned := func(kind, cause string) {
		t.Helper()
		a.UntilNode("outbox:shop", cause, func(n *supervisor.Node) bool {
			return len(n.Warnings) == 1 && n.Warnings[0].Kind == kind && strings.Contains(n.Warnings[0].Cause, cause)
		})
		instance.Contains(t, run(1, "doctor"), cause)
	}
	warned("outbox_failing", "the database refused the login")
	instance.Contains(t, run(1, "status", "--strict"), "outbox_failing", "password authentication failed")
	instance.Contains(t, run(0, "why"), "password authentication failed")
	instance.Contains(t, run(1, "outbox", "list"), "password authentication failed")
	_, metrics := a.Get("/metrics")
	instance.Contains(t, metrics, `magne_outbox_up{outbox="shop"} 0`, `magne_warning{kind="outbox_failing",name="shop"} 1`)

	write(secret, strings.Replace(u.String(), "wrong", "right", 1))
	instance.Contains(t, run(0, "reload"), "shop: url changed")
	warned("outbox_failing", "the table magne_outbox does not exist")
	s.createTable()
	warned("outbox_failing", "lacks a permission")
	withStore := instance.Setup{Pools: instance.Hook("orders", e.URL, ""), Top: "store: {url: 'file:" + secret + "'}"}.Write(t)
	s.exec("REVOKE CREATE ON SCHEMA public FROM PUBLIC")
	instance.Contains(t, instance.Command(t, nil, "doctor", "-c", withStore.Config).Stdout, "error (store)", "this user may not create them")

	s.insert("orders", 1)
	s.exec(`INSERT INTO magne_outbox (job) VALUES ('{"queue": "orders", "task": ')`)
	s.insert("missing", 2)
	s.insert("forbidden", 3)
	s.insert("orders", 4)
	s.exec("ALTER TABLE magne_outbox ENABLE ROW LEVEL SECURITY; GRANT SELECT, UPDATE, DELETE ON magne_outbox TO relay")
	warned("outbox_failing", "row-level security")
	instance.Contains(t, run(1, "outbox", "list"), "row-level security", "CREATE POLICY")
	s.exec("UPDATE magne_outbox SET created = created - 600000; CREATE POLICY relay ON magne_outbox TO relay USING (true)")
	e.HasDone(t, 2)
	warned("outbox_rows_failing", "3 rows of the outbox cannot be published. The first has seq 2: the row is not a valid job")
	instance.Contains(t, run(0, "outbox", "list", "--failed"), "shop: 3 rows, 3 failed", `the queue "missing" does not exist`, `send_to of the outbox "shop" does not name it`)
	_, metrics = a.Get("/metrics")
	instance.Contains(t, metrics, `magne_outbox_failed_rows{outbox="shop"} 3`, `magne_outbox_published_total{outbox="shop"} 2`, `magne_outbox_oldest_seconds{outbox="shop"} 6`)

	s.exec("ALTER USER relay CONNECTION LIMIT 0; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'relay'")
	warned("outbox_failing", "the database has too many connections")
	s.exec(`UPDATE magne_outbox SET due = 0, job = '{"queue": "orders", "task": "hook", "args": [' || seq + 10 || ']}'; ALTER USER relay CONNECTION LIMIT -1`)
	e.HasDone(t, 5)
	a.UntilNode("outbox:shop", "no warning", func(n *supervisor.Node) bool { return len(n.Warnings) == 0 && n.Outbox.Rows == 0 && *n.Restarts == 0 })
	instance.Contains(t, run(0, "why", "outbox:shop"), "it has published 5 jobs")
	a.Stop()
	log := a.Stderr.String()
	instance.Contains(t, log, "warning raised", "warning cleared")
	if strings.Contains(shown+log, "hunter2") {
		t.Errorf("the password is shown:\n%s%s", shown, log)
	}
}

func outboxReload(t *testing.T) {
	s, e := sqliteShop(t), instance.NewEndpoint(t)
	s.createTable()
	s.insert("orders", 1)
	a := instance.Start(t, instance.Setup{Pools: instance.Hook("orders", e.URL, ""), Top: "processes: 2\n# outboxes"})
	line := fmt.Sprintf("outboxes: {shop: {url: %q}}", s.url)
	a.Rewrite("# outboxes", line)
	instance.Contains(t, a.Look(0, "reload"), "shop: new")
	e.HasDone(t, 1)
	a.Rewrite(line, "")
	instance.Contains(t, a.Look(0, "reload"), "shop: removed")
	a.Until("no relay", func(root *supervisor.Node, _ int) bool {
		return root != nil && instance.Find(root, "outbox:shop@1") == nil && instance.Find(root, "outbox:shop@2") == nil
	})
}

// outboxManual runs the statements of docs/reference/outbox.md.
func outboxManual(t *testing.T, s *shop) {
	page, err := os.ReadFile(testenv.File(t, "docs/reference/outbox.md"))
	if err != nil {
		t.Fatal(err)
	}
	statements := regexp.MustCompile("(?:INSERT INTO|UPDATE|CREATE POLICY \\w+ ON) magne_outbox [^`]+").FindAllString(string(page), -1)
	if len(statements) < 3 {
		t.Fatalf("got the statements %q, want at least three", statements)
	}
	s.createTable()
	for _, statement := range statements {
		s.exec(strings.Replace(statement, "TO ROLE", "TO PUBLIC", 1))
	}
	e := instance.NewEndpoint(t)
	pools := fmt.Sprintf("mail: {tasks: {receipt: {http: {url: %q}}}}", e.URL)
	instance.Start(t, instance.Setup{Pools: pools, Top: fmt.Sprintf("outboxes: {shop: {url: %q}}", s.url)})
	e.HasBegun(t, 1)
}

// outboxBurst checks that an empty queue does not end `run --burst` while the outbox cannot be read.
func outboxBurst(t *testing.T) {
	s, e := sqliteShop(t), instance.NewEndpoint(t)
	a := instance.Launch(t, instance.Setup{Args: []string{"--burst"}, Pools: instance.Hook("orders", e.URL, ""), Top: fmt.Sprintf("outboxes: {shop: {url: %q}}", s.url)})
	a.Says("does not exist or cannot be opened")
	s.exec("BEGIN;" + magne.OutboxSchemaSQLite + `INSERT INTO magne_outbox (job) VALUES ('{"queue": "orders", "task": "hook", "args": [1]}'); COMMIT`)
	if code, runs := a.Wait(), e.DoneRuns(); code != 0 || runs["1"] != 1 {
		t.Errorf("got the exit status %d and the runs %v, want 0 and one run", code, runs)
	}
}

func outboxFailsDuringBurst(t *testing.T) {
	s := sqliteShop(t)
	e := instance.NewEndpoint(t)
	e.Hold()
	s.exec(magne.OutboxSchemaSQLite + `INSERT INTO magne_outbox (job) VALUES ('{"queue": "orders", "task": "hook", "args": [1]}')`)
	a := instance.Launch(t, instance.Setup{Args: []string{"--burst"}, Pools: instance.Hook("orders", e.URL, ""), Top: fmt.Sprintf("outboxes: {shop: {url: %q}}", s.url)})
	e.HasBegun(t, 1)
	// The relay finds the outbox empty while this job is delayed.
	s.exec(`INSERT INTO magne_outbox (job) VALUES ('{"queue": "orders", "task": "hook", "args": [2], "delay": 2}')`)
	e.HasBegun(t, 2)
	s.exec("ALTER TABLE magne_outbox RENAME TO other")
	e.Release()
	if code := a.Wait(); code != 1 {
		t.Errorf("got the exit status %d, want 1", code)
	}
	a.Says("outbox shop could not be emptied")
}
