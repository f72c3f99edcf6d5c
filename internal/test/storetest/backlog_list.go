package storetest

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func testListBacklog(t *testing.T, db *sql.DB) {
	ctx := t.Context()
	s := Start(t, db, jobstore.Options{})
	r := s
	partition := jobrecord.NewPartition("q", 0, "task:t", "")
	add := func(from, n int) {
		var jobs []jobrecord.NewBacklogJob
		for i := from; i < from+n; i++ { // three jobs share each time, also across the end of a page
			jobs = append(jobs, jobrecord.NewBacklogJob{Partition: partition, Arrived: int64(i+2) / 3, Limit: "task:t", ID: fmt.Sprint(i), Task: "t", Encoded: []byte("{}")})
		}
		jobs[0].Expires = time.Unix(1, 0)
		Want(t, "the error", r.AddToBacklog(ctx, "q", jobs), nil)
	}
	list := func(q jobrecord.BacklogQuery) jobrecord.BacklogListing { return Must(r.ListBacklog(ctx, q))(t) }
	Want(t, "an empty backlog", len(list(jobrecord.BacklogQuery{}).Jobs), 0)
	add(0, 510)
	first := list(jobrecord.BacklogQuery{})
	add(600, 1)
	second := list(jobrecord.BacklogQuery{After: *first.Next})
	Want(t, "the jobs from before the listing", len(first.Jobs)+len(second.Jobs), 510)
	Want(t, "which jobs have expired", [2]bool{first.Jobs[0].Expired, first.Jobs[1].Expired}, [2]bool{true, false})
	Want(t, "the next page", second.Next, nil)
	Want(t, "another queue's jobs", len(list(jobrecord.BacklogQuery{Queues: []string{"other"}}).Jobs), 0)
	Want(t, "another task's jobs", len(list(jobrecord.BacklogQuery{Tasks: []string{"other"}}).Jobs), 0)
	Want(t, "another queue has jobs", Must(r.AnyInBacklog(ctx, "other"))(t), false)

	Must(r.ReadBacklog(ctx, []jobrecord.BacklogRead{{Partition: partition, Count: 4}}, func(string) bool { return false }))(t)
	Claim(t, s, jobstore.Job{ID: "0", Queue: "q", Task: "t", Attempt: 1}, jobstore.Run)
	Want(t, "the listed of a running and a leased job", len(list(jobrecord.BacklogQuery{IDs: []string{"0", "1"}}).Jobs), 1)
	deleted := Must(r.DeleteListed(ctx, []string{first.Jobs[0].Key, first.Jobs[1].Key}))(t)
	Want(t, "the deleted job", strings.Join(deleted, " "), first.Jobs[1].Key)
}
