package messages

import (
	"time"

	"github.com/magne-actors/magne-actors/store"
)

// replayTarget is what the jobs of one request have in common.
type replayTarget struct {
	queue string
	bulk  bool // see job.HeaderBulkReplay
}

type replayedJob struct {
	replayTarget
	id string
}

// replayRequests makes the records of replayed jobs say waiting.
func replayRequests(jobs []replayedJob, began time.Time) (requests []any) {
	byTarget := map[replayTarget][]string{}
	for _, j := range jobs {
		if j.id != "" {
			byTarget[j.replayTarget] = append(byTarget[j.replayTarget], j.id)
		}
	}
	for target, ids := range byTarget {
		requests = append(requests, store.Replay{Queue: target.queue, IDs: ids, Began: began, Bulk: target.bulk})
	}
	return requests
}
