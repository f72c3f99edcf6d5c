package magnetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

// This file keeps the records, and answers the requests to the job store. A recorded job is queued until its Stub runs.

// record notes the start or the end of a job.
func (r *Recorder) record(m *task.Message, next jobstore.Record) {
	next.Attempt = 1
	r.mu.Lock()
	defer r.mu.Unlock()
	isSameJob := func(other Message) bool { return other.ID == m.ID && other.Queue == m.Queue }
	if next.State == jobstore.Running {
		r.queued = slices.DeleteFunc(r.queued, isSameJob)
	} else if r.status(m.ID).State == jobstore.Waiting && slices.ContainsFunc(r.queued, isSameJob) {
		return // a replacement has the record
	}
	r.put(recordOf(m, next))
}

func recordOf(m *task.Message, next jobstore.Record) jobstore.Record {
	next.ID = m.ID
	next.Task = m.Name
	next.Queue = m.Queue
	next.Args = string(m.Args) + string(m.Kwargs)
	return next
}

// put replaces the record of a job in its queue, and any record of its id whose job has not started.
func (r *Recorder) put(next jobstore.Record) {
	for i := range r.records {
		if old := &r.records[i]; old.ID == next.ID && (old.Queue == next.Queue || old.Attempt == 0) {
			*old = jobstore.Record{} // the other positions stay valid for Filter.After
		}
	}
	next.Updated = time.Now()
	r.records = append(r.records, next)
}

func (r *Recorder) status(id string) jobstore.Record {
	for _, each := range slices.Backward(r.records) {
		if each.ID == id && each.State != "" {
			return each
		}
	}
	return jobstore.Record{ID: id, State: jobstore.Unknown}
}

// answers reports whether a call is a request that the Recorder answers. A test may have a Stub for it instead.
func (r *Recorder) answers(queue, name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := []string{job.TaskRevision, job.TaskReplace, job.TaskList, job.TaskCounts, jobstore.TaskStatus, jobstore.TaskCancel, jobstore.TaskWait}
	known = append(known, job.TaskSchedule, job.TaskSchedules, job.TaskHold, job.TaskHolds)
	return slices.Contains(known, name) && r.stubs[stubKey{queue, name}] == nil
}

func (r *Recorder) answer(ctx context.Context, m *task.Message) (json.RawMessage, error) {
	if r.Err != nil {
		return nil, r.Err
	}
	var id string
	_ = json.Unmarshal(m.Args, &[]any{&id}) // a list has none
	if m.Name == jobstore.TaskWait {
		if err := r.wait(ctx, id); err != nil {
			return nil, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var value any
	var err error
	switch m.Name {
	case job.TaskRevision:
		value, err = reservation(m.Kwargs)
	case job.TaskList:
		value, err = r.list(m.Kwargs)
	case job.TaskCounts:
		value, err = r.counts(m.Args)
	case job.TaskSchedule:
		value, err = r.setSchedule(m.Kwargs)
	case job.TaskSchedules:
		value, err = r.listSchedules(m.Kwargs)
	case job.TaskHold:
		value, err = r.changeHold(m.Kwargs)
	case job.TaskHolds:
		value, err = r.listHolds(m.Kwargs)
	case jobstore.TaskCancel:
		r.cancel(id)
		fallthrough
	default:
		found := r.status(id)
		found.Args = ""
		value = found
	}
	if err != nil {
		return nil, &publisher.TaskError{ID: m.ID, State: job.Failed, Kind: jobstore.KindInvalid, Message: err.Error()}
	}
	return json.Marshal(value)
}

func (r *Recorder) counts(args json.RawMessage) (jobstore.Counts, error) {
	var queue string
	if json.Unmarshal(args, &[]any{&queue}) != nil || queue == "" {
		return jobstore.Counts{}, errors.New("name one queue")
	}
	n := map[jobstore.State]int{}
	for i := range r.records {
		if r.records[i].Queue == queue {
			n[r.records[i].State]++
		}
	}
	counts := jobstore.Counts{Running: n[jobstore.Running], Waiting: n[jobstore.Waiting], Failed: n[jobstore.Failed]}
	for _, m := range r.queued {
		if m.Queue == queue && !m.Due.After(time.Now()) {
			counts.Queued++
		}
	}
	return counts, nil
}

func (r *Recorder) list(kwargs json.RawMessage) (page jobstore.Page, err error) {
	f := job.Filter{Limit: 50}
	if err := json.Unmarshal(kwargs, &f); err != nil {
		return page, err
	}
	knownState := f.State == "" || slices.Contains(jobstore.States(), jobstore.State(f.State))
	if !knownState || f.Limit < 1 || f.Limit > jobstore.MaxLimit {
		return page, fmt.Errorf("the state must be one of %v, and the limit from 1 to %d", jobstore.States(), jobstore.MaxLimit)
	}
	found := map[string]jobstore.Record{} // by a position that sorts in the order of the list
	for i, each := range r.records {
		position := strconv.Itoa(math.MaxInt32 - i)
		if f.IDPrefix != "" {
			position = each.ID + " " + each.Queue
		}
		if position > f.After && matches(&f, &each) {
			each.Args = ""
			each.Result = nil
			found[position] = each
		}
	}
	positions := slices.Sorted(maps.Keys(found))
	if len(positions) > f.Limit {
		positions = positions[:f.Limit]
		page.Next = positions[f.Limit-1]
	}
	page.Jobs = []jobstore.Record{}
	for _, position := range positions {
		page.Jobs = append(page.Jobs, found[position])
	}
	return page, nil
}

func matches(f *job.Filter, r *jobstore.Record) bool {
	is := func(want, got string) bool { return want == "" || want == got }
	text := r.Args + string(r.Result)
	if r.Error != nil {
		text += r.Error.Kind + ": " + r.Error.Message
	}
	contains := func(part string) bool { return strings.Contains(strings.ToLower(text), strings.ToLower(part)) }
	return r.State != "" && is(f.State, string(r.State)) && is(f.Queue, r.Queue) && is(f.Task, r.Task) && strings.HasPrefix(r.ID, f.IDPrefix) &&
		!r.Updated.Before(f.Since) && slices.ContainsFunc(append(jobrecord.StoredArguments(f.Grep), f.Grep), contains)
}
