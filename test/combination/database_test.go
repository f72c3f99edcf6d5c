package combination

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file has the scenario's database, and the driver's steps for the job store.

const (
	requestQueue = "magne.v1.jobs"
	pollEvery    = 200 * time.Millisecond
)

// databases holds the database of the job store and the outbox. A scenario has at most one.
type databases struct {
	server *testenv.Database // nil for SQLite
	dbURL  string
	db     *sql.DB
}

func (c *cluster) startDatabases() {
	schema := magne.OutboxSchemaSQLite
	switch {
	case c.has(postgres):
		c.server, schema = testenv.StartPostgres(c.t), magne.OutboxSchemaPostgres
		c.dbURL = c.server.URL
	case c.has(jobStore), c.has(viaOutbox):
		c.dbURL = "sqlite:" + filepath.Join(c.dir, "jobs.db")
	default:
		return
	}
	var err error
	if c.db, err = database.Open(c.dbURL, database.Options{}); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { c.db.Close() })
	c.exec(schema)
}

func (c *cluster) exec(statement string) {
	c.t.Helper()
	if _, err := c.db.ExecContext(c.t.Context(), statement); err != nil {
		c.t.Fatal(err)
	}
}

// lease is short only if a fault can make jobs wait for its end. On a busy machine, a short lease can expire
// during a slow write. Another instance then delivers the stored job again, which the test allows only after a fault.
func (s *scenario) lease() time.Duration {
	if s.has("no faults") && !s.has(outage) {
		return time.Minute
	}
	return storeLease
}

func (c *cluster) databaseConfig() (lines []string) {
	if c.has(jobStore) {
		lines = append(lines, fmt.Sprintf("store: {url: %q, lease: %v}", c.dbURL, c.lease()))
	}
	if c.has(viaOutbox) {
		lines = append(lines, fmt.Sprintf("outboxes: {app: {url: %q}}", c.dbURL))
	}
	return lines
}

// breakDatabase stops PostgreSQL, or makes SQLite refuse the writes of records.
func (c *cluster) breakDatabase() (repair func()) {
	if c.server != nil {
		c.server.Stop()
		return c.server.Start
	}
	c.exec("CREATE TRIGGER outage BEFORE INSERT ON magne_job BEGIN SELECT RAISE(ABORT, 'the test refuses this write'); END")
	return func() { c.exec("DROP TRIGGER outage") }
}

// pollRecords ignores errors, because the database may be down.
func (d *driver) pollRecords() {
	if now().since(d.polled) >= pollEvery {
		_ = d.readRecords()
		d.polled = now()
	}
}

// readRecords updates d.states, and notes in the journal which records have begun to say done.
func (d *driver) readRecords() error {
	if !d.has(jobStore) {
		return nil
	}
	rows, err := d.db.QueryContext(d.t.Context(), "SELECT id, state FROM magne_job")
	if err != nil {
		return err
	}
	defer rows.Close()
	states := map[string]string{}
	var events []event
	for rows.Next() {
		var key, state string
		if err := rows.Scan(&key, &state); err != nil {
			return err
		}
		states[key] = state
		if state == "done" && d.states[key] != state {
			events = append(events, event{Kind: evRecord, Key: key})
		}
	}
	if err := rows.Err(); err != nil {
		return err
	}
	d.states = states
	d.note(events...)
	return nil
}

// hasRecords reports whether all the jobs have a final record.
func (d *driver) hasRecords(jobs []*job) bool {
	return count(jobs, func(j *job) bool { return isFinal(d.states[j.Key]) }) == len(jobs)
}

// allRecordsFinal reports whether no record says that its job is running or waiting.
func (d *driver) allRecordsFinal() bool {
	if d.readRecords() != nil {
		return false
	}
	for _, state := range d.states {
		if !isFinal(state) {
			return false
		}
	}
	return true
}

// publishTwice publishes the jobs again once their records say done.
func (d *driver) publishTwice(jobs []*job) {
	d.publish(jobs...)
	d.waitFor(func() bool { return d.hasRecords(jobs) })
	var again []amqp091.Publishing
	for _, j := range jobs {
		m := d.client.message(j, 0)
		if d.states[j.Key] == "done" {
			m.ReplyTo = "" // a caller would get a second reply
			again = append(again, m)
		}
	}
	d.client.send(again)
}

// cancelInStore cancels a running job with a request, as docs/reference/store.md describes it.
func (d *driver) cancelInStore(j *job) {
	d.publish(j)
	d.waitFor(func() bool { return d.started(j) || d.hasRecords([]*job{j}) })
	d.client.Publish(requestQueue, amqp091.Publishing{ContentType: "application/json", Body: marshal(object{"task": "magne.cancel", "args": []string{j.Key}})})
	d.waitUntilEnded(j)
	d.release(j)
}

// interruptDatabase breaks the database while a job is running, and publishes more jobs. If kill is
// set, it kills an instance before the repair. A job that was acked before its outcome was written
// then never gets a final record.
func (d *driver) interruptDatabase(running *job, during []*job, kill bool) {
	d.publish(running)
	d.waitFor(func() bool { return d.started(running) || d.hasRecords([]*job{running}) })
	var repair func()
	warned := -1
	d.during(outage, func() {
		repair = d.breakDatabase()
		d.publish(during...)
		d.waitFor(func() bool { warned = slices.IndexFunc(d.members, (*member).reportsOutage); return warned >= 0 })
	})
	if warned < 0 {
		d.t.Error("no instance has the warning store_unavailable")
	}
	if kill {
		d.killAndRestart(max(warned, 0), repair)
		repair = func() {}
	}
	d.during(outage, func() {
		repair()
		if d.server != nil { // the restart has ended the test's own idle connections too
			d.db.SetMaxIdleConns(0)
			d.db.SetMaxIdleConns(2)
		}
		for _, m := range d.members {
			m.Healthy()
		}
	})
}

func (m *member) reportsOutage() bool {
	root, _ := m.Tree()
	return root != nil && slices.ContainsFunc(supervisor.Warnings(root), func(w supervisor.Warning) bool { return w.Kind == "store_unavailable" })
}
