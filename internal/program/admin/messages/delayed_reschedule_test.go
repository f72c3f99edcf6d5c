package messages

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
)

func TestRescheduleReportsTheJobsThatDoNotStart(t *testing.T) {
	inScene(t, func(s *scene) {
		expires := time.Now().Add(2 * time.Hour).UTC().Format(time.RFC3339)
		s.delay("plain", time.Hour)
		for id, headers := range map[string]map[string]any{
			"expires":  {job.HeaderExpires: expires},
			"expired":  {job.HeaderExpires: time.Now().UTC().Format(time.RFC3339)},
			"celery":   {"task": "t", "id": "celery", "expires": expires},
			"deferred": {delayqueue.HeaderDeferred: int64(1), delayqueue.HeaderCopies: int64(1)},
		} {
			p := message("work", id)
			p.Headers = headers
			if id == "celery" {
				p.ContentType = "application/json"
				p.Body = []byte("[[], {}, {}]")
			}
			delayqueue.Postpone(p, "work", time.Now().Add(time.Hour), time.Now())
			s.publish(p)
		}
		for _, c := range []struct {
			in   time.Duration
			want string // the rescheduled, expiring, expired and deferred jobs
		}{{3 * time.Hour, "3 2 1 1"}, {90 * time.Minute, "5 0 1 1"}} {
			<-time.After(5 * time.Second)
			s.check(new(delayqueue.Declarer).Declare(s.Context(), s.session, "work", c.in))
			out, err := s.Reschedule(s.Context(), &DelayedFilter{}, time.Now().Add(c.in), false)
			if got := fmt.Sprint(*out.Rescheduled, out.Expiring, out.Expired, out.Deferred); got != c.want {
				s.Errorf("in %v: got %s, want %s", c.in, got, c.want)
			}
			if refused := err != nil && strings.Contains(err.Error(), "expires at "+expires); refused != (out.Expiring > 0) {
				s.Errorf("in %v: got the error %v, want the expiry time only if a job was refused", c.in, err)
			}
		}
	})
}
