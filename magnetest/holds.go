package magnetest

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/job"
)

// This file answers the requests about holds. A Recorder knows no limits, so a hold delays no job.

func (r *Recorder) changeHold(kwargs json.RawMessage) (struct{}, error) {
	var change job.HoldRequest
	if err := cmp.Or(json.Unmarshal(kwargs, &change), change.Check()); err != nil {
		return struct{}{}, err
	}
	r.holds = slices.DeleteFunc(r.holds, func(h job.Hold) bool { return h.HoldTarget == change.HoldTarget && h.Key == change.Key })
	if d := change.Duration(); d > 0 {
		r.holds = append(r.holds, job.Hold{HoldTarget: change.HoldTarget, Key: change.Key, Until: time.Now().Add(d).UTC()})
	}
	return struct{}{}, nil
}

func (r *Recorder) listHolds(kwargs json.RawMessage) (list job.HoldList, err error) {
	var of job.HoldTarget
	if err := json.Unmarshal(kwargs, &of); err != nil {
		return list, err
	}
	for _, h := range r.holds {
		isWanted := of == job.HoldTarget{} || of == h.HoldTarget
		if isWanted && h.Until.After(time.Now()) {
			list.Holds = append(list.Holds, h)
		}
	}
	slices.SortFunc(list.Holds, func(a, b job.Hold) int {
		return cmp.Or(cmp.Compare(a.ThrottleName(), b.ThrottleName()), cmp.Compare(a.Key, b.Key))
	})
	return list, nil
}
