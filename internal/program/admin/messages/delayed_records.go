package messages

import (
	"slices"
	"strconv"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// cancelsPerRequest is small, because the store commits each cancellation separately.
const cancelsPerRequest = 100

// cancelRequests makes the records of deleted jobs say cancelled.
func cancelRequests(byID bool) storeRequests[job.DeletedJob] {
	return func(jobs []job.DeletedJob, _ time.Time) (requests []any) {
		for some := range slices.Chunk(jobs, cancelsPerRequest) {
			requests = append(requests, job.Deleted{Jobs: some, ByID: byID})
		}
		return requests
	}
}

// revisionOf returns the revision of a job that was sent to replace another, and otherwise 0.
func revisionOf(d *broker.Delivery) int64 {
	text, _ := d.Headers[job.HeaderRevision].(string)
	raw := task.Raw{ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, Body: d.Body}
	if m, err := (codec.JSON{}).Decode(&raw); text == "" && err == nil {
		text = m.Headers[job.HeaderRevision]
	}
	revision, _ := strconv.ParseInt(text, 10, 63) // an invalid revision counts as none
	return revision
}
