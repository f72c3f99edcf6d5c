package dlq

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/rawjson"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file changes the times that Celery and Dramatiq keep in their own messages. An event may have
// fields with the same names, and is never changed.

// ErrExpired means that a replayed job would be dropped, because its body has an expiry time that has passed.
var ErrExpired = errors.New("the time `expires` in its body has passed, so it would not run")

// removeCeleryExpiry lets a replayed Celery job run after its expiry time, like any other job. Protocol 1 has that
// time in the body, which a replay never changes.
func removeCeleryExpiry(p *broker.Publication, now time.Time) error {
	if eventmark.Of(p.Headers) != nil {
		return nil
	}
	if p.Headers["task"] != nil && p.Headers["expires"] != nil {
		p.Headers["expires"] = nil
	}
	fields := rawjson.Fields(p.Body, "task", "expires")
	if fields[0] == nil || fields[1] == nil {
		return nil
	}
	onlyExpiry := slices.Concat([]byte(`{"task":"any","expires":`), fields[1], []byte("}"))
	if m, err := (codec.Celery{}).Decode(&task.Raw{Body: onlyExpiry}); err == nil && !m.Expires.IsZero() && m.Expires.Before(now) {
		return ErrExpired
	}
	return nil
}

// Expires returns the time from which a job no longer starts, or the zero time. An invalid time counts as none, because
// it makes the job a dead letter in any case.
func Expires(d *broker.Delivery) time.Time {
	if at, _ := job.Expires(d.Headers); !at.IsZero() || eventmark.Of(d.Headers) != nil {
		return at
	}
	if d.Headers["task"] == nil && rawjson.Fields(d.Body, "expires")[0] == nil {
		return time.Time{}
	}
	m, err := codec.Celery{}.Decode(job.Raw(d))
	if err != nil {
		return time.Time{}
	}
	return m.Expires
}

// SetETA changes the eta of a copy from Again, if it has one in Celery's headers or in Dramatiq's JSON. Otherwise
// a rescheduled job would still wait for its old time.
func SetETA(p *broker.Publication, due time.Time) {
	if eventmark.Of(p.Headers) != nil {
		return
	}
	if p.Headers["task"] != nil && p.Headers["eta"] != nil {
		p.Headers["eta"] = due.UTC().Format("2006-01-02T15:04:05.000000+00:00")
		return
	}
	fields := rawjson.Fields(p.Body, "actor_name", "options")
	eta := rawjson.Fields(fields[1], "eta")[0]
	if fields[0] == nil || len(eta) == 0 {
		return
	}
	// The rest stays byte for byte, because Python's JSON may have values such as NaN.
	for i := range p.Body {
		if &p.Body[i] == &eta[0] { // eta is a part of the body
			p.Body = slices.Concat(p.Body[:i], strconv.AppendInt(nil, due.UnixMilli(), 10), p.Body[i+len(eta):])
			return
		}
	}
}
