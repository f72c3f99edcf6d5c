package control

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/storedschedule"
)

// ListSchedules returns a page of at most limit of the schedules in the job store.
type ListSchedules func(ctx context.Context, q fleet.ScheduleQuery, limit int) (fleet.SchedulePage, error)

// SchedulesIn lists the schedules of s.
func SchedulesIn(s *jobstore.Store) ListSchedules {
	return func(ctx context.Context, q fleet.ScheduleQuery, limit int) (fleet.SchedulePage, error) {
		return storedschedule.List(ctx, s, q, limit)
	}
}

// schedules answers GET /v1/schedules.
func (h *handlers) schedules(w http.ResponseWriter, r *http.Request) {
	h.serveJobs(func(ctx context.Context, q url.Values) (any, error) {
		limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), "50"))
		if err != nil || limit < 1 || limit > storedschedule.MaxPage {
			return nil, badRequest("limit must be a number from 1 to " + strconv.Itoa(storedschedule.MaxPage))
		}
		failing, err := strconv.ParseBool(cmp.Or(q.Get("failing"), "false"))
		if err != nil {
			return nil, badRequest("failing must be true or false")
		}
		return h.src.Schedules(ctx, fleet.ScheduleQuery{Prefix: q.Get("prefix"), After: q.Get("after"), Failing: failing}, limit)
	})(w, r)
}

// Schedules is the instance's ListSchedules. It fails with ErrNotOffered if the instance has no job store.
func (c Client) Schedules(ctx context.Context, q fleet.ScheduleQuery, limit int) (page fleet.SchedulePage, err error) {
	query := url.Values{"prefix": {q.Prefix}, "after": {q.After}, "failing": {strconv.FormatBool(q.Failing)}, "limit": {strconv.Itoa(limit)}}
	err = c.ask(ctx, jobsTimeout, request{method: http.MethodGet, path: "/v1/schedules?" + query.Encode()}, &page)
	return page, asInvalid(err)
}
