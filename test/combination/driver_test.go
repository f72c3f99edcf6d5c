package combination

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// giveUpAfter is how long the driver waits without any progress. It is longer than maxIdle,
// so that the checker reports the wait.
const giveUpAfter = maxIdle + 4*time.Second

// driver plays a scenario and records what happens. It judges nothing: when something does
// not happen in time, the driver goes on and the checker reports it.
type driver struct {
	*cluster
	record
	client  *client
	monitor *loadMonitor

	writer  *os.File
	reader  *bufio.Reader
	partial []byte // the beginning of a line that is still being written

	lastStart map[string]event
	succeeded map[string]bool
	failed    map[string]bool // has a dead letter
	cancelled map[string]bool
	replied   map[string]bool
	expires   map[string]micros
	polled    micros // when the records were last read
	notBefore micros // the driver does not start counting giveUpAfter before this time
}

func newDriver(c *cluster, monitor *loadMonitor) *driver {
	open := func(flag int) *os.File {
		f, err := os.OpenFile(filepath.Join(c.dir, "journal"), flag, 0)
		if err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(func() { f.Close() })
		return f
	}
	return &driver{
		cluster: c, monitor: monitor, client: newClient(c.t, c.url, c.queue, c.settings.language),
		writer: open(os.O_WRONLY | os.O_APPEND), reader: bufio.NewReader(open(os.O_RDONLY)),
		lastStart: map[string]event{}, succeeded: map[string]bool{}, failed: map[string]bool{},
		cancelled: map[string]bool{}, replied: map[string]bool{}, expires: map[string]micros{},
	}
}

// play runs the whole scenario, stops the instances and returns the record.
func (d *driver) play() *record {
	for i, batch := range d.batches {
		d.publish(batch...)
		if i < len(d.steps) {
			d.waitFor(func() bool { return count(batch, d.started) >= len(batch)/4 })
			d.steps[i].run(d)
		}
	}
	d.waitUntilEnded(d.jobs...)
	d.waitFor(func() bool {
		return !slices.ContainsFunc(d.jobs, func(j *job) bool { return j.call && !d.replied[j.Key] }) && d.drained() && d.allRecordsFinal()
	})
	d.note(event{Kind: evFinish})
	if d.has(brokerInside) { // the broker stops with the instance
		d.runOnEach("pause", pool)
		d.collect()
		d.stop()
	} else {
		d.stop()
		d.collect()
	}
	if err := d.readRecords(); err != nil {
		d.t.Fatal(err)
	}
	return d.completeRecord()
}

// completeRecord adds the rest of the journal, the instances' errors and the machine's load.
func (d *driver) completeRecord() *record {
	d.readJournal()
	d.readErrors()
	d.load = d.monitor.history()
	return &d.record
}

func (d *driver) stop() {
	for _, m := range d.members {
		m.Signal(syscall.SIGTERM)
	}
	for i, m := range d.members {
		if code := m.Wait(); code != 0 {
			d.t.Errorf("instance %d: got exit code %d after SIGTERM, want 0", i, code)
		}
	}
}

func (d *driver) collect() {
	d.left = d.client.takeLeftovers()
	d.dead = append(d.dead, d.client.takeDeadLetters()...)
	d.replies = append(d.replies, d.client.takeReplies(true)...)
}

// drained reports whether the outbox and the queue are empty and no instance holds a delivery.
func (d *driver) drained() bool {
	return d.outboxEmpty() && d.client.Ready(d.queue) == 0 && !slices.ContainsFunc(d.members, func(m *member) bool {
		root, _ := m.Tree()
		router := instance.Find(root, "router:"+pool)
		return router == nil || instance.Number(router.InFlight) != 0
	})
}

// note appends events to the journal.
func (d *driver) note(events ...event) {
	var lines bytes.Buffer
	for _, e := range events {
		e.Time = now()
		lines.Write(append(marshal(e), '\n'))
	}
	if _, err := d.writer.Write(lines.Bytes()); err != nil {
		d.t.Fatal(err)
	}
}

// during runs an operator action or a fault, and marks its beginning and end in the journal.
func (d *driver) during(name string, action func()) {
	d.note(event{Kind: evBegin, Name: name})
	action()
	d.note(event{Kind: evDone, Name: name})
}

func (d *driver) publish(jobs ...*job) {
	var events []event
	var messages []amqp091.Publishing
	var rows []*job
	for _, j := range jobs {
		if j.expires != 0 {
			d.expires[j.Key] = now().add(j.expires)
		}
		events = append(events, event{Kind: evPublish, Key: j.Key, Expires: d.expires[j.Key]})
		if j.outbox {
			rows = append(rows, j)
		} else {
			messages = append(messages, d.client.message(j, d.expires[j.Key]))
		}
	}
	d.note(events...)
	d.commit(rows)
	d.client.send(messages)
}

func (d *driver) readJournal() {
	for {
		part, err := d.reader.ReadBytes('\n')
		d.partial = append(d.partial, part...)
		if err != nil {
			return
		}
		var e event
		if err := json.Unmarshal(d.partial, &e); err != nil {
			d.t.Fatalf("journal line %q: %v", d.partial, err)
		}
		d.journal, d.partial = append(d.journal, e), d.partial[:0]
		if e.Kind == evStart {
			d.lastStart[e.Key] = e
		}
		if e.Result == "ok" {
			d.succeeded[e.Key] = true
		}
		if e.Result == "interrupted" && d.has(celery) && d.cancelled[e.Key] { // it gets no dead letter
			d.failed[e.Key] = true
		}
	}
}

// waitFor blocks until done returns true, or until nothing has happened for giveUpAfter.
func (d *driver) waitFor(done func() bool) {
	progress, since := -1, now()
	for {
		d.pollRecords()
		d.readJournal()
		for _, r := range d.client.takeReplies(false) {
			d.replies, d.replied[r.key] = append(d.replies, r), true
		}
		if done() {
			return
		}
		for _, m := range d.members {
			m.Running()
		}
		if n := len(d.lastStart) + len(d.succeeded) + len(d.failed) + len(d.replied); n != progress {
			progress, since = n, now()
		}
		if d.monitor.history().elapsed(max(since, d.notBefore), now()) > giveUpAfter+2*d.timeout+d.recoveryTime() {
			return
		}
		<-time.After(testenv.PollInterval)
	}
}

// waitUntilEnded waits for jobs, and takes the dead letters meanwhile.
func (d *driver) waitUntilEnded(jobs ...*job) {
	d.waitFor(func() bool {
		d.takeDeadLetters()
		return count(jobs, d.ended) == len(jobs)
	})
}

func (d *driver) takeDeadLetters() {
	for _, l := range d.client.takeDeadLetters() {
		d.dead, d.failed[l.key] = append(d.dead, l), true
	}
}

func (d *driver) started(j *job) bool {
	_, ok := d.lastStart[j.Key]
	return ok
}

// ended reports whether there is nothing more to wait for: the job has a result, has expired,
// or will never be sent.
func (d *driver) ended(j *job) bool {
	if at := d.expires[j.Key]; d.succeeded[j.Key] || d.failed[j.Key] || at != 0 && at < now() {
		return true
	}
	if d.states[j.Key] == "dropped" {
		return true
	}
	return j.parent != nil && !d.succeeded[j.parent.Key] && d.ended(j.parent)
}
