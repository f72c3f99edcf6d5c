package actors

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/store"
)

// A cancellation or a replacement waits only for an early claim. The jobs can expire, so none is claimed in the pool.
func TestPipelinedJobsHaveEarlyClaims(t *testing.T) {
	const jobs = 500
	for name, pipeline := range map[string]int{"with pipelining": 8, "without": 1} {
		t.Run(name, func(t *testing.T) {
			db := storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
			records := storetest.Must(store.Open(t.Context(), db, store.Options{}))(t)
			r, _ := processRig(t, func(p *Pool) {
				p.Store = true
				p.Process.Pipeline = pipeline
				p.High = 400
			}, func(o *Options) { o.Store = records })
			r.soon("both are up", func() bool { return r.stats().Workers == 2 })
			headers := map[string]any{job.HeaderExpires: time.Now().Add(time.Hour).Format(time.RFC3339)}
			for i := range jobs {
				r.broker.Put("work", broker.Publication{Body: fmt.Appendf(nil, `{"task":"ignore","id":"%d"}`, i), Properties: broker.Properties{Headers: headers}})
			}
			r.ranOnce(jobs)
			early := storetest.CountRows(t, db, "magne_job WHERE claim >> 48 = 32767")
			if hasEarly := early > 0; hasEarly != (pipeline > 1) {
				t.Errorf("got %d early claims with the pipeline %d", early, pipeline)
			}
		})
	}
}
