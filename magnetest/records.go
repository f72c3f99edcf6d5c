package magnetest

import (
	"cmp"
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
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// This file answers magne.List and magne.Counts. A recorded job is queued until its Stub runs.

func (r *Recorder) record(m *task.Message, next store.Record) {
	next.ID = m.ID
	next.Task = m.Name
	next.Queue = m.Queue
	next.Attempt = 1
	next.Args = string(m.Args) + string(m.Kwargs)
	next.Updated = time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.indexOf(m); i >= 0 {
		r.records[i] = store.Record{} // the other positions stay valid for Filter.After
	}
	r.records = append(r.records, next)
}

func (r *Recorder) indexOf(m *task.Message) int {
	return slices.IndexFunc(r.records, func(old store.Record) bool { return old.ID == m.ID && old.Queue == m.Queue })
}

func (r *Recorder) answer(m *task.Message) (json.RawMessage, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var value any
	var err error
	if m.Name == job.TaskList {
		value, err = r.list(m.Kwargs)
	} else {
		value, err = r.counts(m.Args)
	}
	if err != nil {
		return nil, &publisher.TaskError{State: job.Failed, Kind: store.KindInvalid, Message: err.Error()}
	}
	text, err := json.Marshal(value)
	return text, cmp.Or(r.Err, err)
}

func (r *Recorder) counts(args json.RawMessage) (store.Counts, error) {
	var queue string
	if json.Unmarshal(args, &[]any{&queue}) != nil || queue == "" {
		return store.Counts{}, errors.New("name one queue")
	}
	n := map[store.State]int{}
	for i := range r.records {
		if r.records[i].Queue == queue {
			n[r.records[i].State]++
		}
	}
	counts := store.Counts{Running: n[store.Running], Failed: n[store.Failed]}
	for _, m := range r.sent {
		if m.Queue == queue && !m.Due.After(time.Now()) && r.indexOf(m.Message) < 0 {
			counts.Queued++
		}
	}
	return counts, nil
}

func (r *Recorder) list(kwargs json.RawMessage) (page store.Page, err error) {
	f := job.Filter{Limit: 50}
	if err := json.Unmarshal(kwargs, &f); err != nil {
		return page, err
	}
	knownState := f.State == "" || slices.Contains(store.States(), store.State(f.State))
	if !knownState || f.Limit < 1 || f.Limit > store.MaxLimit {
		return page, fmt.Errorf("the state must be one of %v, and the limit from 1 to %d", store.States(), store.MaxLimit)
	}
	found := map[string]store.Record{} // by a position that sorts in the order of the list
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
	page.Jobs = []store.Record{}
	for _, position := range positions {
		page.Jobs = append(page.Jobs, found[position])
	}
	return page, nil
}

func matches(f *job.Filter, r *store.Record) bool {
	is := func(want, got string) bool { return want == "" || want == got }
	text := r.Args + string(r.Result)
	if r.Error != nil {
		text += r.Error.Kind + r.Error.Message
	}
	return r.State != "" && is(f.State, string(r.State)) && is(f.Queue, r.Queue) && is(f.Task, r.Task) && strings.HasPrefix(r.ID, f.IDPrefix) &&
		!r.Updated.Before(f.Since) && strings.Contains(strings.ToLower(text), strings.ToLower(f.Grep))
}
