package magnetest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/queued"
	"github.com/magne-actors/magne-actors/task"
)

// This file has what happens to a job between its send and its start. The caller must hold Recorder.mu.

// enqueue adds a job unless it shares a pending one, and gives it a record if an instance would.
func (r *Recorder) enqueue(m Message, wanted queued.Wanted) {
	old := r.status(m.ID)
	isPending := old.State != jobstore.Unknown && !old.State.Final() && !old.CancelRequested
	if isPending && m.Headers[job.HeaderUnlessPending] != "" {
		return
	}
	r.sent = append(r.sent, m)
	replaces := m.Headers[job.HeaderRevision] != ""
	if replaces {
		r.dequeue(m.ID)
	}
	wouldNotRun := old.State == jobstore.Cancelled || old.State == jobstore.Done && old.Queue == m.Queue
	if replaces || !wouldNotRun {
		r.queued = append(r.queued, m)
	}
	isFree := old.State == jobstore.Unknown || old.State == jobstore.Failed
	if replaces || isFree && wanted.Has(m.ID) {
		r.put(recordOf(m.Message, jobstore.Record{State: jobstore.Waiting, Due: m.Due}))
	}
}

// refusal says why an instance would refuse a job because of its id, or returns "".
func (r *Recorder) refusal(m *task.Message) string {
	old := r.status(m.ID)
	if old.CancelRequested && old.State != jobstore.Done {
		return jobrecord.RefusedAsCancelled
	}
	earlier := r.lastSent(m.ID, m.Queue)
	if earlier == nil || old.Queue != m.Queue {
		return ""
	}
	step := r.endedStep(earlier)
	switch {
	case old.State == jobstore.Failed && step.ID == "":
		return ""
	case job.Digest(earlier) != job.Digest(m):
		return jobrecord.RefusedAsOtherJob
	case step.ID != "":
		return jobrecord.RefusedAsEndedChain(step.ID, string(step.State))
	}
	return ""
}

func (r *Recorder) lastSent(id, queue string) *task.Message {
	for _, m := range slices.Backward(r.sent) {
		if m.ID == id && m.Queue == queue {
			return m.Message
		}
	}
	return nil
}

// endedStep returns the record of a later step of a chain that has ended without success, or an empty record.
func (r *Recorder) endedStep(m *task.Message) jobstore.Record {
	for i := range m.Then {
		step := r.status(cmp.Or(m.Then[i].ID, fmt.Sprintf("%s.%d", m.ID, i+2)))
		if step.State.Final() && step.State != jobstore.Done {
			return step
		}
	}
	return jobstore.Record{}
}

func (r *Recorder) dequeue(id string) {
	r.queued = slices.DeleteFunc(r.queued, func(m Message) bool { return m.ID == id })
}

// reservation answers a request for a revision. enqueue decides whether the job is shared.
func reservation(kwargs json.RawMessage) (jobrecord.Reservation, error) {
	out := jobrecord.Reservation{Revision: 1}
	var options map[string]bool
	if len(kwargs) == 0 {
		return out, nil
	}
	err := json.Unmarshal(kwargs, &options)
	if options["unless_pending"] {
		out.Shares = new(int64(0))
	}
	return out, err
}

// cancel does not interrupt a Stub that is running.
func (r *Recorder) cancel(id string) {
	next := r.status(id)
	if next.State.Final() {
		return
	}
	r.dequeue(next.ID)
	next.CancelRequested = true
	if next.State != jobstore.Running {
		next.State = jobstore.Cancelled
		next.Error = &jobstore.Failure{Kind: job.Cancelled, Message: "the job was cancelled while it was not running", Reason: job.Cancelled}
	}
	r.put(next)
}
