package actors

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// expiringTask sends a job that can expire, so it is not claimed while it waits in the pool.
func (r *rig) expiringTask(id, name, args string) {
	headers := map[string]any{job.HeaderExpires: time.Now().Add(time.Hour).Format(time.RFC3339)}
	r.broker.Put("work", broker.Publication{Body: fmt.Appendf(nil, `{"task":%q,"id":%q,"args":[%s]}`, name, id, args), Properties: broker.Properties{Headers: headers}})
}

// speedUp sends n short jobs, because a pool pipelines only while it finishes many. They have no id, so a slow store
// does not delay them.
func (r *rig) speedUp(n int) {
	for range n {
		r.task("", "ignore", "")
	}
}

// A cancellation or a replacement waits only for an early claim.
func TestPipelinedJobsHaveEarlyClaims(t *testing.T) {
	const jobs, between = 20, 100
	for name, pipeline := range map[string]int{"with pipelining": 8, "without": 1} {
		t.Run(name, func(t *testing.T) {
			db := storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
			records := storetest.Must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
			r, _ := processRig(t, func(p *Pool) {
				p.Store = true
				p.Process.Pipeline = pipeline
				p.High = 400
			}, func(o *Options) { o.Store = (*store.Store)(records) })
			r.soon("both are up", func() bool { return r.stats().Workers == 2 })
			for i := range jobs {
				r.speedUp(between)
				r.expiringTask(strconv.Itoa(i), "ignore", "")
			}
			r.ranOnce(jobs * (between + 1))
			early := storetest.CountRows(t, db, "magne_job WHERE claim >> 48 = 32767")
			if hasEarly := early > 0; hasEarly != (pipeline > 1) {
				t.Errorf("got %d early claims with the pipeline %d", early, pipeline)
			}
		})
	}
}

// A job waits in the pipe for only 10 ms, so the test repeats until a cancellation has found it there.
func TestCancellingAJobInTheWorkersPipe(t *testing.T) {
	db := storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
	records := storetest.Must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
	r, finish := processRig(t, func(p *Pool) {
		p.Store = true
		p.Workers = 1
		p.Process.Pipeline = 8
		p.High = 400
	}, func(o *Options) { o.Store = (*store.Store)(records) })
	r.soon("the worker is up", func() bool { return r.stats().Workers == 1 })
	deadline := time.Now().Add(2 * testenv.Timeout)
	for round := 0; !r.cancelBehindALongTask(records, strconv.Itoa(round)) && !t.Failed(); round++ {
		if time.Now().After(deadline) {
			t.Fatalf("got %d rounds, and in none was the job cancelled in the pipe", round)
		}
	}
	r.expect(finish())
}

// cancelBehindALongTask reports whether it has cancelled a job that was waiting at the worker process.
func (r *rig) cancelBehindALongTask(records *jobstore.Store, id string) bool {
	t := r.t
	fifo := filepath.Join(t.TempDir(), "gate")
	r.expect(syscall.Mkfifo(fifo, 0o600))
	const short = 300
	lastShort := r.stats().Acked + short
	r.speedUp(short)
	r.expiringTask(id+"-long", "gate", strconv.Quote(fifo))
	r.expiringTask(id, "ignore", "")

	get := func() jobstore.Record { return storetest.Must(records.Get(t.Context(), id))(t) }
	seen, began := get(), time.Now()
	for seen.State == jobstore.Unknown && time.Since(began) < 200*time.Millisecond {
		if r.stats().Acked < lastShort-8 { // the others may be behind the long one
			began = time.Now()
		}
		seen = get()
	}
	var answer jobstore.Record
	if seen.State == jobstore.Running {
		answer = storetest.Must(records.Cancel(t.Context(), id))(t)
	}
	inTime := time.Since(began) < time.Second // a cancellation waits no longer
	r.expect(storetest.Must(os.OpenFile(fifo, os.O_WRONLY, 0))(t).Close())
	r.soon("the pool has no job", func() bool { return get().State.Final() && r.stats().InFlight == 0 })

	// The job can also get its claim first, and start before the long one.
	hasStarted := !get().Started.IsZero()
	if answer.State == jobstore.Cancelled && hasStarted || answer.State == jobstore.Running && !hasStarted && inTime {
		t.Errorf("got the answer %s, and then the record %+v", answer.State, get())
	}
	return answer.State == jobstore.Cancelled
}
