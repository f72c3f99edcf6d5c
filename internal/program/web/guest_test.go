package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
)

// secrets makes marked texts, and remembers them.
type secrets struct{ made []string }

var secretPattern = regexp.MustCompile(`SECRET_[a-z_]+`)

func (s *secrets) of(name string) string {
	s.made = append(s.made, "SECRET_"+name)
	return "SECRET_" + name
}

// secretMessages has one dead letter and one retry with each id. Each read also fails with err.
type secretMessages struct {
	Messages
	delivery broker.Delivery
	letter   dlq.Letter
	retry    messages.DelayedJob
	coverage messages.Coverage
	err      error
}

func (m *secretMessages) ReadDead(_ context.Context, _ string, see func(*broker.Delivery, *dlq.Letter)) (messages.Coverage, error) {
	other := m.letter
	other.Error += " again" // so that the group's title differs from the error
	see(&m.delivery, &m.letter)
	see(&m.delivery, &other)
	return m.coverage, m.err
}

func (m *secretMessages) FindDead(ctx context.Context, queue, _ string, see func(*broker.Delivery, *dlq.Letter)) (messages.Coverage, error) {
	return m.ReadDead(ctx, queue, see)
}

func (m *secretMessages) ReadDelayed(_ context.Context, see func(*broker.Delivery, messages.DelayedJob)) (messages.Coverage, error) {
	see(&m.delivery, m.retry)
	return m.coverage, m.err
}

func (m *secretMessages) FindDelayed(ctx context.Context, _ string, see func(*broker.Delivery, messages.DelayedJob)) (messages.Coverage, error) {
	return m.ReadDelayed(ctx, see)
}

func (s *secrets) inMessages(shop *shop) *secretMessages {
	m := &secretMessages{
		letter:   dlq.Letter{ID: deadID, Group: "0", Task: "t", Reason: "max_attempts", Error: s.of("letter"), Traceback: s.of("traceback"), CrashReport: s.of("crash_report")},
		retry:    messages.DelayedJob{Task: "t", Queue: "mail", Kind: messages.KindRetry, Attempt: 2, Error: s.of("retry")},
		coverage: messages.Coverage{Warning: s.of("coverage")},
	}
	m.delivery.Body = fmt.Appendf(nil, `{"args":[%q]}`, s.of("body"))
	shop.Options.Messages = m
	return m
}

func (s *secrets) inRecords(shop *shop) {
	r := &shop.jobs.records[2]
	r.Args = fmt.Sprintf(`{"args":[%q]}`, s.of("argument"))
	r.Result = json.RawMessage(`"` + s.of("result") + `"`)
	r.Error = &store.Failure{Kind: s.of("error_kind"), Message: s.of("error"), Reason: "max_attempts"}
	r.Failures = []store.FailedAttempt{{Attempt: 1, Kind: s.of("attempt_kind"), Message: s.of("attempt"), Traceback: s.of("attempt_traceback")}}
	r.Steps = []store.Step{{StepKey: store.StepKey{Kind: store.StepFunction, Name: "charge"}, State: store.StepDone, Value: json.RawMessage(`"` + s.of("step") + `"`)}}
}

func (s *secrets) inPools(shop *shop) {
	w := &shop.work
	w.Troubles = []string{s.of("trouble")}
	w.Warnings = []supervisor.Warning{
		{Kind: "tasks_failing", Name: "invoices", Cause: s.of("cause"), Remedy: s.of("remedy")},
		{Kind: "schedule_missed", Name: "statements", Cause: s.of("schedule_cause")},
	}
	w.Pools[1].Condition, w.Pools[1].StopsAt, w.Pools[1].Sentence = control.Stuck, control.AtQueue, s.of("queue_sentence")
	w.Pools[3].Condition, w.Pools[3].StopsAt, w.Pools[3].Sentence = control.Stuck, control.AtBroker, s.of("broker_sentence")
	invoices := &w.Pools[2]
	invoices.LastError, invoices.LastCrash, invoices.Throttle.Problem = s.of("last_error"), s.of("last_crash"), s.of("throttle")
	source := &shop.Options.Source
	slog.New(source.Logs.Handler()).Warn("dead-lettering a message", "pool", "invoices", "err", s.of("log"))
	source.Events.Add(supervisor.Event{Time: afternoon, Type: "exited", ID: "invoices/1", Error: s.of("event")})
	tree, _ := shop.tree("invoices")
	tree.Children[0].LastError, tree.Children[1].LastExit = s.of("node_error"), s.of("node_exit")
	source.Inspect = func(string) (*supervisor.Node, error) { return tree, nil }
}

func (s *secrets) inFleet(shop *shop) {
	f := shop.fleet()
	f.Problem = s.of("leader")
	f.Schedules[1].State, f.Schedules[1].Error = fleet.ScheduleFailing, s.of("schedule")
	shop.Options.Source.Fleet = func() *fleet.Status { return f }
	all := replies(&supervisor.Node{
		ID: "root", State: "up", Warnings: []supervisor.Warning{{Kind: "tasks_failing", Name: "mail", Cause: s.of("peer_cause")}},
		Children: []*supervisor.Node{{ID: "mail/1", Kind: "slot", State: "backoff", LastError: s.of("peer_node")}},
	})
	all.Answers = append(all.Answers, fleet.Answer{ID: "1", Error: s.of("peer_reply")})
	shop.Options.Trees = func(context.Context) (*fleet.Replies, error) { return all, nil }
}

// secretsShown sends requests to all routes of p that h admits, and returns the secrets in the responses.
func secretsShown(t *testing.T, p *Page, h http.Handler) []string {
	testenv.Eventually(t, "the instances' replies", func() bool { return p.peers.latest() != nil })
	failed := p.o.Source.Jobs.(*shopJobs).records[2]
	version := (&jobView{jobRecord: jobRecord{Record: failed}}).Version()
	queries := []string{"", "name=invoices", "name=mail", "pool=invoices", "grep=SECRET", "id=other&job=other", "id=" + deadID + "&job=" + deadID + "&version=" + version}
	var all strings.Builder
	for range 2 { // the second round shows what the first has read
		for _, route := range p.routes {
			for _, query := range queries {
				w := ask(h, strings.NewReplacer("{$}", "", "{name}", "page.js").Replace(route)+"?"+query)
				if w.Code >= http.StatusInternalServerError {
					t.Errorf("%s?%s: got status %d: %s", route, query, w.Code, w.Body)
				}
				fmt.Fprint(&all, w.Header(), w.Body)
			}
		}
	}
	found := secretPattern.FindAllString(all.String(), -1)
	slices.Sort(found)
	return slices.Compact(found)
}

// TestGuestSeesNoErrorArgumentOrResult also checks that a reader sees every secret, so that none is missed
// only because no view had it.
func TestGuestSeesNoErrorArgumentOrResult(t *testing.T) {
	for name, plant := range map[string]func(*secrets, *shop){
		"failed jobs": func(s *secrets, shop *shop) {
			s.inMessages(shop)
			s.inRecords(shop)
			s.inPools(shop)
			s.inFleet(shop)
		},
		"outage": func(s *secrets, shop *shop) {
			shop.work.Connected = time.Time{}
			shop.jobs.err = errors.New(s.of("store"))
			shop.Options.Messages = &secretMessages{err: errors.New(s.of("broker"))}
			err := errors.New(s.of("fleet"))
			shop.Options.Trees = func(context.Context) (*fleet.Replies, error) { return nil, err }
		},
	} {
		t.Run(name, func(t *testing.T) {
			var s secrets
			shop := newShop()
			plant(&s, shop)
			slices.Sort(s.made)
			p := shop.page(t)
			reader := Mount(p, root, true)
			if diff := cmp.Diff(s.made, secretsShown(t, p, reader)); diff != "" {
				t.Errorf("secrets that a reader sees (-want +got):\n%s", diff)
			}
			if got := secretsShown(t, p, new(Gate).Before(p)); len(got) > 0 {
				t.Errorf("a guest sees %s", got)
			}
		})
	}
}
