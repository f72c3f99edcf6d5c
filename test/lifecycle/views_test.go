package lifecycle

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/control/metrics"
	"github.com/magne-actors/magne-actors/internal/program/control/operator"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/program/web"
)

// compareViews checks that everything which shows jobs agrees. The counts may be a few seconds old.
func (s *session) compareViews(ctx context.Context) {
	if s.history.hasLostMessages() { // their records still say waiting
		return
	}
	v := viewsOf(s.instances, messages.Service{Dialer: s.observer})
	for range 4 {
		v.differences = nil
		v.work = workOf(v.m.System())
		v.delayed = s.delayed(ctx)
		for _, id := range s.history.ids() {
			if !s.history.hasKilledSender(id) { // the record learns of that job only when it arrives
				v.compareJob(ctx, id)
			}
		}
		v.compareCounts(ctx)
		if v.differences == nil {
			return
		}
		elapse(2 * time.Second)
	}
	s.history.violate("views", "at %v: %s", s.now(), strings.Join(v.differences, "; "))
}

// views has the views of one instance, built as the program builds them.
type views struct {
	m           *magne.Runtime
	work        control.Work   // what status and why print
	metrics     []http.Handler // of all instances
	web         http.Handler
	delayed     []message
	differences []string
}

func viewsOf(instances []*magne.Runtime, service messages.Service) *views {
	system := instances[0].System()
	v := &views{m: instances[0]}
	var source control.Source
	operator.Connect(&source, system)
	source.Work = func() control.Work { return v.work }
	for _, m := range instances {
		v.metrics = append(v.metrics, metrics.Handler(metrics.New(metrics.Source{Stats: m.System().Stats, Work: source.Work}), slog.Default()))
	}
	records := system.Store()
	v.web = web.New(web.Options{Source: source, Messages: service, WaitingKind: records.WaitingKind, ListJobs: records.ListWithKinds})
	return v
}

func workOf(system *actors.System) control.Work {
	return new(health.Judge).Judge(health.Input{Now: time.Now(), Tree: system.Tree(), Pools: system.Stats()}).Work
}

func get(ctx context.Context, h http.Handler, path string) string {
	out := httptest.NewRecorder()
	h.ServeHTTP(out, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
	return out.Body.String()
}

func (v *views) expect(ok bool, format string, args ...any) {
	if !ok {
		v.differences = append(v.differences, fmt.Sprintf(format, args...))
	}
}

var waitingWords = regexp.MustCompile("Queued|Scheduled|Retrying|Throttled|Suspended")

func (v *views) compareJob(ctx context.Context, id string) {
	r := must(magne.Status(ctx, v.m, id))
	if r.State == jobstore.Unknown {
		return
	}
	briefly, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	records := v.m.System().Store()
	waited := must(records.Wait(briefly, id))
	v.expect(waited.State == r.State, "%s is %s, but %s for wait", id, r.State, waited.State)

	listed := must(records.List(ctx, jobstore.Filter{State: r.State, Queue: r.Queue, IDPrefix: id})).Jobs
	v.expect(slices.ContainsFunc(listed, func(l jobstore.Record) bool { return l.ID == id && l.State == r.State }), "%s is %s, but not in job list", id, r.State)

	_, lead, _ := strings.Cut(get(ctx, v.web, control.PagePath+"job?id="+id), `<p class="lead">`)
	lead, _, _ = strings.Cut(lead, "</p>")
	lead = waitingWords.ReplaceAllString(lead, "Waiting")
	v.expect(strings.Contains(strings.ToLower(lead), string(r.State)), "%s is %s, but the web UI says %q", id, r.State, lead)

	upcoming := filter(v.delayed, func(m message) bool { return m.id == id && m.reason == "" })
	if r.State == jobstore.Waiting && r.Task != "" { // otherwise only a signal or the undoing of a cancellation has created the record
		isDueThen := func(m message) bool { return m.queue == r.Queue && m.due.Sub(r.Due).Abs() < 5*time.Minute }
		v.expect(slices.ContainsFunc(upcoming, isDueThen), "%s is due at %v in %q, but delayed list has %v", id, r.Due, r.Queue, upcoming)
	}
	if r.State == jobstore.Cancelled && r.CancelRequested {
		v.expect(len(upcoming) == 0, "%s is cancelled, but delayed list has %v", id, upcoming)
	}
}

var retriesMetric = regexp.MustCompile(`magne_retries_waiting\{pool="(\w+)"\} (\d+)`)

func (v *views) compareCounts(ctx context.Context) {
	exported := map[string]int{}
	for _, h := range v.metrics {
		for _, match := range retriesMetric.FindAllStringSubmatch(get(ctx, h, "/metrics"), -1) {
			exported[match[1]] += must(strconv.Atoi(match[2]))
		}
	}
	for _, p := range v.work.Pools {
		if p.Queue == jobstore.Queue {
			continue
		}
		retries := map[string]bool{}
		for _, m := range v.delayed {
			if m.queue == p.Queue && m.retry && m.reason == "" {
				retries[m.id] = true
			}
		}
		v.expect(int(p.Retrying) == len(retries), "status counts %d retries in %s, and delayed list %d", p.Retrying, p.Queue, len(retries))
		v.expect(exported[p.Pool] == len(retries), "the metrics count %d retries in %s, and delayed list %d", exported[p.Pool], p.Queue, len(retries))
		deniesWaiting := strings.Contains(p.Sentence, "Nothing to do") || strings.Contains(p.Sentence, "No job has to wait")
		v.expect(len(retries) == 0 || !deniesWaiting, "status says %q while retries are waiting", p.Sentence)
	}
}
