package requests

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/store"
)

// recordTimeout ends a request whose records wait for the end of an outage. Its sender has given up by then.
const recordTimeout = 5 * time.Second

// recordSent answers a report of sent jobs. A queue without a pool here may have one in another instance, or get one
// later, so its jobs get records too.
func (h *handlers) recordSent(ctx context.Context, jobs []jobrecord.SentJob) (job.ReportResult, error) {
	out := job.ReportResult{Recorded: true}
	skipped := map[string]bool{}
	for _, j := range jobs {
		if j.Queue == "" || j.Task == "" {
			return out, fmt.Errorf("%w: each sent job needs an id, a queue and a task", store.ErrInvalid)
		}
		if _, seen := skipped[j.Queue]; seen {
			continue
		}
		skipped[j.Queue] = slices.ContainsFunc(h.Pools(j.Queue), func(p Pool) bool { return !p.Store })
		if skipped[j.Queue] {
			out.WithoutRecords = append(out.WithoutRecords, j.Queue)
		}
	}
	jobs = slices.DeleteFunc(jobs, func(j jobrecord.SentJob) bool { return skipped[j.Queue] })
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	return out, h.Store.Runtime(private.Access{}).RecordSent(ctx, jobs)
}
