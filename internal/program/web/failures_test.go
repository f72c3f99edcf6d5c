package web

import (
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestJobShowsItsFailedAttemptsAndHidesTheirErrorsWithBodies(t *testing.T) {
	const markup = "<script>alert(1)</script>"
	shown := func(hide bool) string {
		s := newShop()
		s.Options.HideBodies = hide
		s.jobs.records = []jobstore.Record{{ID: "a", State: jobstore.Done, Task: "mail", Attempt: 3, Failures: []jobstore.FailedAttempt{
			{Attempt: 1, Started: afternoon, Seconds: 2.5, Node: "web-1", Kind: "OSError", Message: "no route " + markup},
			{Attempt: 2, Started: afternoon, Node: "web-2", Kind: "instance_lost"},
		}}}
		p := s.page(t)
		lacks(t, ask(read(p), "GET job?id=a").Body.String(), markup)
		return text(p, "job?id=a")
	}
	instance.Contains(t, shown(false), "Failed attempts", "Attempt 1 on web-1 Failed after 2.5 s", "OSError:", "no route", "Attempt 2 on web-2 No outcome")
	hidden := shown(true)
	instance.Contains(t, hidden, "Attempt 1 on web-1")
	lacks(t, hidden, "OSError", "no route")
}
