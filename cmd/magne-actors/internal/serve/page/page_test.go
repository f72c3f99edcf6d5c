package page

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/control/fleet"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

var views = []string{"", "pool?name=invoices", "dead", "delayed", "fleet"}

// ask sends a request such as "POST order verb=pause", with pairs of headers.
func ask(h http.Handler, request string, headers ...string) *httptest.ResponseRecorder {
	words := strings.Split(request+" ", " ")
	r := httptest.NewRequest(words[0], "http://localhost"+root+words[1], strings.NewReader(words[2]))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(headers); i += 2 {
		if r.Header.Set(headers[i], headers[i+1]); headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

var tags = regexp.MustCompile(`<[^>]*>`)

// text is what a view says.
func text(h http.Handler, view string, headers ...string) string {
	return html.UnescapeString(strings.Join(strings.Fields(tags.ReplaceAllString(ask(h, "GET "+view, headers...).Body.String(), "")), " "))
}

func read(p *Page) *Page {
	ask(p, "POST dead/read")
	ask(p, "POST delayed/read")
	return p
}

func TestViews(t *testing.T) {
	p := read(newShop().page(t))
	for view, wants := range map[string][]string{
		"": {
			"Dead letters 346 Delayed 27", "One pool is stuck: invoices", "The other 3 do their work.", "Stuck. Nothing has finished for 14 minutes. 386",
			"in render_pdf for 12 to 14 minutes. Tasks there usually take 2 seconds.", "324 dead letters came from invoices, 13:51 to 14:17. The last error: KeyError: 'SE'",
		},
		"pool?name=invoices":       {"386 tasks wait. 27 came", "none has finished since 14:18", "render_pdf 2026-11834, 50% page 1 of 2", "started. And 3 more"},
		"pool?name=gone":           {"There is no pool gone"},
		"dead":                     {"346 dead letters", "yesterday, 22:32 to 22:33", "behind the 386 waiting", "invoices is stuck.", "line 31, in create_invoice"},
		"dead?pool=mail&letter=99": {"Replay 17 tasks into mail?", "Letter 17 of 17"},
		"delayed?from=-1":          {"The next 12 start at 14:35, in 3 minutes.", "Tomorrow 02:00 in 11 h export_statements"},
		"fleet":                    {"1 of 3 instances is silent", "Sends export_statements to nightly-export", "Paused by ada", "30 a minute, 4 at once", "Silent for 25 s"},
	} {
		instance.Contains(t, text(p, view), wants...)
	}
}

func TestLookingTakesNoMessage(t *testing.T) {
	s := newShop()
	p := s.page(t)
	for _, view := range views {
		if w := ask(p, "GET "+view); w.Code != http.StatusOK || s.reads.Load() > 0 {
			t.Errorf("%q: got status %d after %d reads, want 200 and none\n%s", view, w.Code, s.reads.Load(), w.Body)
		}
	}
}

func TestWithoutBrokerAndLetters(t *testing.T) {
	s := newShop()
	s.letters, s.work.Connected, s.Options.Source.Fleet = nil, time.Time{}, nil
	p := read(s.page(t))
	instance.Contains(t, text(p, ""), "The broker does not answer", "No pool gets tasks.")
	instance.Contains(t, text(p, "dead"), "No dead letters")
	instance.Contains(t, text(p, "fleet"), "This instance works alone")
}

func TestWhatNeedsAttention(t *testing.T) {
	s := newShop()
	f := s.fleet()
	f.Pauses = map[string]fleet.Pause{"mail": {By: "ada", Reason: "migration", Since: afternoon}}
	f.Schedules[1].State, f.Schedules[1].Error = fleet.ScheduleFailing, "no such queue"
	s.Options.Source.Fleet = func() *fleet.Status { return f }
	s.work.Pools[0].Condition = control.Behind
	s.work.Pools[3].Condition, s.work.Pools[3].StopsAt = control.Stopped, control.AtWorkers
	p := s.page(t)
	instance.Contains(t, text(p, ""), "One pool is stopped: nightly-export", "2 more need a look. The other one does its work.",
		"nightly-export stops at its workers", "thumbnails has grown to 1,240 tasks", "statements cannot send its task: no such queue")
	instance.Contains(t, text(p, "pool?name=mail"), "On all instances, by ada since 14:32: “migration”.")
	instance.Contains(t, text(p, "fleet"), "mail is paused on all instances by ada", "Failing. No such queue.")
}

func TestMuchStaysSmall(t *testing.T) {
	s := newShop()
	s.workers, s.letters[0].n = 10_000, 100_000
	for i := range 2000 {
		s.letters = append(s.letters, failure{n: 1, queue: "mail", error: fmt.Sprint("error ", i)})
	}
	p := read(s.page(t))
	instance.Contains(t, text(p, "pool?name=invoices"), "1 to 50 of 10,003", "invoices/9001 Waits before its next start. Last error: exit status 3")
	instance.Contains(t, text(p, "dead?letter=600"), "Replay all 100,000", "1 to 30 of 2,003", "Letter 500 of 100,000", "counted, not shown")
	for _, view := range views {
		if got := ask(p, "GET "+view).Body.Len(); got > 64<<10 {
			t.Errorf("%q: got %d bytes, want at most 64 KiB", view, got)
		}
	}
}

func TestBodiesAreKeptFromWhoMayNotSeeThem(t *testing.T) {
	hiding := newShop()
	hiding.Options.HideBodies = true
	open := read(newShop().page(t))
	instance.Contains(t, text(open, "dead")+text(open, "delayed"), "Example AB", "basket")
	for name, h := range map[string]http.Handler{"bodies: false": read(hiding.page(t)), "a guest": new(Gate).Before(open)} {
		if got := text(h, "dead") + text(h, "delayed"); strings.Contains(got, "Example AB") || strings.Contains(got, "basket") || !strings.Contains(got, "KeyError") {
			t.Errorf("%s: want errors without bodies, got %s", name, got)
		}
		if w := ask(h, "POST dead/save queue=magne.v1.dead.invoices&group=0&count=1"); w.Code < 400 {
			t.Errorf("%s: save: got status %d, want a refusal", name, w.Code)
		}
	}
}

func TestFormsThatAreRefused(t *testing.T) {
	s := newShop()
	s.Options.Source.Operator = control.OperatorFunc(func(context.Context, control.Order) (control.Result, error) {
		return control.Result{}, errors.New("it was given up")
	})
	p := read(s.page(t))
	for form, want := range map[string]string{
		"order verb=resume&on=mail":                                        "It was given up.",
		"order verb=kill&on=mail/1":                                        "no such order",
		"order verb=scale&on=mail&workers=0":                               "one worker or more",
		"dead/delete queue=invoices&group=0&count=1":                       "no dead letters of this instance",
		"dead/delete queue=magne.v1.dead.mail&group=1":                     "no dead letters of this instance",
		"delayed/reschedule at=soon":                                       "That is no time",
		"delayed/reschedule at=2030-01-01T00:00":                           "366 days",
		"delayed/cancel count=11&batch=" + p.delayed.Load().batches[0].Key: "have changed since",
	} {
		if w := ask(p, "POST "+form); w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %d %q, want 409 with %q", form, w.Code, w.Body, want)
		}
	}
}
