package combination

import (
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// This file has the driver's step for early claims.

const (
	shortMillis = 20  // short enough for early claims, and too long for pipelining in two processes
	longMillis  = 400 // longer than an early claim lasts
)

// undoEarlyClaims sends short jobs and then long ones, so that the jobs behind the first long ones are claimed early
// and do not start in time. It cancels some of those. A busy machine can make the short jobs too slow for early
// claims, so it tries up to three times.
func (d *driver) undoEarlyClaims() {
	slots := d.instances * d.settings.workers * d.concurrency
	for round := 0; d.undoneClaims() == 0; round++ {
		if round == 3 {
			d.t.Log("no early claim has been undone, probably because the machine is busy")
			return
		}
		short := d.addJobs("short", 10*slots, shortMillis)
		first := d.addJobs("long", slots, longMillis)
		cancelled := d.addCancelledJobs(slots / 2)
		last := d.addJobs("long", slots, longMillis)
		all := slices.Concat(short, first, last[:1], cancelled, last[1:])
		d.publish(all...)
		d.waitFor(func() bool { return slices.ContainsFunc(first, d.started) })
		for i, j := range cancelled {
			d.cancelUnstarted(j, d.members[i%len(d.members)])
		}
		d.waitUntilEnded(all...)
		d.release(cancelled...)
		d.waitFor(func() bool { return d.hasRecords(all) })
	}
}

// addJobs adds n jobs that succeed to a scenario that is already running.
func (d *driver) addJobs(kind string, n, millis int) []*job {
	jobs := make([]*job, n)
	for i := range jobs {
		jobs[i] = &job{Key: fmt.Sprint(kind, "-", len(d.jobs)), Plan: []string{"ok"}, Millis: millis}
		d.jobs = append(d.jobs, jobs[i])
	}
	return jobs
}

// addCancelledJobs adds n jobs that run until they are cancelled, or none if they could time out first.
func (d *driver) addCancelledJobs(n int) []*job {
	if d.has(timeouts) {
		return nil
	}
	jobs := d.addJobs("cancelled", n, 0)
	for _, j := range jobs {
		j.Plan = []string{"wait"}
		j.deadReason = "cancelled"
	}
	return jobs
}

// cancelUnstarted cancels a job that has probably not started. The answer decides whether it may still start. The
// request is repeated while the instance has connections from before a restart of the database.
func (d *driver) cancelUnstarted(j *job, m *member) {
	testenv.Eventually(d.t, "the store answers", func() (bool, any) {
		r, err := control.Client{Socket: m.Socket}.Jobs().Cancel(d.t.Context(), j.Key)
		j.neverRuns = r.State == store.Cancelled && r.Started.IsZero()
		return err == nil, err
	})
}

// undoneClaims counts the long jobs whose record has been written more often than for one claim and its outcome.
func (d *driver) undoneClaims() (n int) {
	if err := d.db.QueryRowContext(d.t.Context(), "SELECT COUNT(*) FROM magne_job WHERE id LIKE 'long-%' AND version > 2").Scan(&n); err != nil {
		d.t.Fatal(err)
	}
	return n
}
