package web

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/program/selection"
	"github.com/magne-actors/magne-actors/supervisor"
)

// shop is a made-up instance whose pool invoices has failed for half an hour, and now hangs. Its
// counters are made up, but the real health.Judge evaluates them.
type shop struct {
	Messages // nil: a test that changes messages has a real broker
	Options  Options
	work     control.Work
	workers  int // of invoices
	letters  []failure
	retries  []messages.DelayedJob
	reads    atomic.Int64
	jobs     *shopJobs
	coverage messages.Coverage // what a search of the dead letters reports
}

type failure struct {
	n                  int
	queue, task, error string
	ago                time.Duration
}

var afternoon = time.Date(2026, 12, 18, 14, 32, 47, 0, time.UTC)

// deadID is the id of the first dead letter.
const deadID = "7c9e6679-7425-40de-944b-e07fc1f90ae7"

const smtpError = "SMTPServerDisconnected: Connection unexpectedly closed"

const traceback = `Traceback (most recent call last):
  File "/srv/shop/worker.py", line 31, in create_invoice
    total = net * (1 + VAT[customer["country"]])
                       ~~~^^^^^^^^^^^^^^^^^^^^^
KeyError: 'SE'`

func newShop() *shop {
	s := &shop{work: anHour(), workers: 4, jobs: newShopJobs(), letters: []failure{
		{324, "invoices", "create_invoice", "KeyError: 'SE'", 42 * time.Minute},
		{17, "mail", "send_receipt", smtpError, 5 * time.Hour},
		{5, "thumbnails", "thumbnail", "the worker died: killed by SIGSEGV", 16 * time.Hour},
	}}
	retry := messages.DelayedJob{Task: "send_receipt", Queue: "mail", Due: afternoon.Add(90 * time.Second), Kind: messages.KindRetry, Attempt: 3, Error: smtpError}
	s.retries = []messages.DelayedJob{retry, retry}
	logs, events := control.NewLogs(slog.NewTextHandler(new(strings.Builder), nil)), new(control.Events)
	slog.New(logs.Handler()).Warn("dead-lettering a message", "pool", "invoices", "err", "KeyError: 'SE'")
	events.Add(supervisor.Event{Time: afternoon.Add(-330 * time.Minute), Type: "consuming", ID: "router:invoices"})
	for i := range 4 {
		events.Add(supervisor.Event{Time: afternoon.Add(-43 * time.Minute), Type: "started", ID: fmt.Sprint("invoices/", i+1)})
	}
	s.Options = Options{
		Instance: "mq-worker-2", Trees: s.trees, Broker: "mq.internal:5672", Now: func() time.Time { return afternoon }, Messages: s, CountJobs: s.jobs.Count,
		ListJobs: s.jobs.ListWithKinds, SplitWaiting: s.jobs.SplitWaiting, WaitingKind: s.jobs.WaitingKind,
		Source:  control.Source{Version: "1.4.0", Work: s.judged, Inspect: s.tree, Tasks: s.tasks, Events: events, Logs: logs, Fleet: s.fleet, Jobs: s.jobs},
		Lengths: health.ProberOptions{Dial: func(context.Context) (health.Asker, error) { return s, nil }, Wait: time.Minute},
	}
	return s
}

func (s *shop) page(t testing.TB) *Page {
	p := New(s.Options)
	go p.Run(t.Context())
	return p
}

func anHour() (work control.Work) {
	judge, dice := health.Judge{StuckAfter: time.Minute}, rand.New(rand.NewPCG(1, 2))
	tree := &supervisor.Node{State: "up", Children: []*supervisor.Node{{ID: "broker", State: "connected", Since: new(afternoon.Add(-330 * time.Minute))}}}
	pools := []actors.PoolStats{{Pool: "thumbnails", Size: 8, Running: 8}, {Pool: "mail", Size: 4, Running: 1}, {Pool: "invoices", Size: 4, Running: 4}, {Pool: "nightly-export", Size: 1}}
	pools[2].Throttle = &supervisor.Throttle{Name: "tax-office", Rate: 0.5, Running: 4}
	pools[1].Retrying, pools[1].NextRetry = 2, afternoon.Add(90*time.Second)
	pools[1].Outcomes.LastError, pools[2].Outcomes.LastError = smtpError, "KeyError: 'SE'"
	pools[0].Queued = 8
	for ago := 70; ago >= 0; ago-- {
		waiting := []int{1240 + 9*ago, 0, max(dice.IntN(5), 386-27*ago), 0}
		pools[0].Acked += 136 + dice.Int64N(12) - int64(ago/38*50)
		pools[1].Acked += 45 + dice.Int64N(30)
		pools[3].Acked = 1
		if ago >= 14 {
			pools[2].Acked += 22 + dice.Int64N(10)
		}
		failed := int64(10 + ago%3*2)
		if ago >= 15 && ago < 42 {
			pools[2].Acked, pools[2].DeadLettered = pools[2].Acked-failed, pools[2].DeadLettered+failed
		}
		answer := health.Answer{At: afternoon.Add(-time.Duration(ago) * time.Minute), Queues: map[string]health.Queue{}}
		for i := range pools {
			p := &pools[i]
			p.Queue, p.Workers, p.Consuming, p.Paused = p.Pool, p.Size, true, p.Running == p.Size
			p.Durations = actors.Histogram{Counts: []int64{p.Acked}, Sum: 2 * float64(p.Acked)}
			p.Outcomes.Succeeded, p.Outcomes.SuccessTime = p.Acked, 2*time.Second*time.Duration(p.Acked)
			answer.Queues[p.Queue] = health.Queue{Ready: waiting[i], Consumers: 1}
		}
		work = judge.Judge(health.Input{Now: answer.At, Tree: tree, Pools: pools, Answer: answer, Overdue: overdue}).Work
	}
	return work
}

// overdue has all tasks of invoices hang.
func overdue(pool string, _ time.Duration) (int, actors.Task) {
	if pool != "invoices" {
		return 0, actors.Task{}
	}
	return 4, actors.Task{ID: "2026-11834", Name: "render_pdf", Since: afternoon.Add(-14 * time.Minute)}
}

func (s *shop) judged() control.Work {
	w := s.work
	w.Pools = slices.Clone(w.Pools)
	return w
}

func (s *shop) tree(id string) (*supervisor.Node, error) {
	node := func(id, kind string, children ...*supervisor.Node) *supervisor.Node {
		return &supervisor.Node{ID: id, Kind: kind, State: "up", Since: &s.work.Connected, Restarts: new(int64(0)), InFlight: new(int64(4)), High: new(int64(4)), Children: children}
	}
	pool := node("pool:"+id, "pool")
	for i := range s.workers {
		n := node(fmt.Sprint(id, "/", i+1), "slot")
		n.RSS = int64(208+i) << 20
		n.TaskName = "render_pdf"
		n.Progress = fmt.Sprintf("%d%% page 1 of %d", 100/(i+2), i+2)
		n.MailboxFill, n.MailboxSize = new(int64(1)), new(int64(1))
		if i == 9000 {
			n.State, n.LastError = "backoff", "exit status 3"
		}
		pool.Children = append(pool.Children, n)
	}
	return node(id, "sup", node("router:"+id, "router"), pool), nil
}

func (s *shop) tasks() (all []control.Task, _ error) {
	for i := range 4 {
		since := afternoon.Add(-14*time.Minute + time.Duration(i)*40*time.Second)
		all = append(all, control.Task{ID: fmt.Sprint("2026-", 11834+i), Name: "render_pdf", Pool: "invoices", Worker: fmt.Sprint("invoices/", i+1), Since: since})
	}
	return all, nil
}

func (s *shop) fleet() *fleet.Status {
	f := &fleet.Status{Self: "1", Leader: "mq-worker-1", Since: s.work.Connected, Schedules: []fleet.ScheduleStatus{
		{Name: "reminders", State: fleet.SchedulePaused, When: "every 15m", Pause: &fleet.Pause{By: "ada", Reason: "new template", Since: afternoon.Add(-time.Hour)}},
		{Name: "statements", State: fleet.ScheduleActive, Task: "export_statements", Queue: "nightly-export", When: "0 2 * * * UTC", Last: afternoon.Add(-752 * time.Minute), Next: afternoon.Add(688 * time.Minute)},
	}}
	for i := range 3 {
		who := fleet.Identity{Name: fmt.Sprint("mq-worker-", i+1), PID: 811 + 37*i, Version: "1.4.0"}
		f.Instances = append(f.Instances, fleet.InstanceStatus{ID: fmt.Sprint(i), Identity: who, Leads: i == 0, Joined: f.Since})
	}
	f.Instances[2].Silent = afternoon.Add(-25 * time.Second)
	return f
}

// trees are the replies of the two instances that are not silent.
func (s *shop) trees(context.Context) (*fleet.Replies, error) {
	return replies(&supervisor.Node{State: "up"}, &supervisor.Node{State: "up", Warnings: s.work.Warnings}), nil
}

// replies has the instances with the ids 0, 1 and so on reply with these trees.
func replies(trees ...*supervisor.Node) *fleet.Replies {
	all := &fleet.Replies{}
	for i, tree := range trees {
		result, _ := json.Marshal(tree)
		all.Answers = append(all.Answers, fleet.Answer{ID: fmt.Sprint(i), Result: result})
	}
	return all
}

func (s *shop) Close(context.Context) {}

func (s *shop) Queue(_ context.Context, name string) (q health.Queue, _ error) {
	for _, f := range s.letters {
		if amqp.DeadQueue(f.queue) == name {
			q.Ready += f.n
		}
	}
	if name == delayqueue.DelayQueues()[0] {
		q.Ready = 27 + len(s.retries)
	}
	return q, nil
}

func (s *shop) ReadDead(_ context.Context, queue string, see func(*broker.Delivery, *dlq.Letter)) (messages.Coverage, error) {
	s.reads.Add(1)
	d := &broker.Delivery{}
	d.Body = []byte(`{"task":"create_invoice","args":["2026-11702",{"name":"Example AB","country":"SE"}]}`)
	for g, f := range s.letters {
		if amqp.DeadQueue(f.queue) != queue {
			continue
		}
		l := dlq.Letter{Group: fmt.Sprint(g), Task: f.task, Reason: "max_attempts", Error: f.error, Traceback: traceback, CrashReport: "last output", Attempts: 5}
		for i := range f.n {
			l.ID = fmt.Sprint(f.queue, "-", i)
			if g+i == 0 {
				l.ID = deadID
				l.Exchange, l.RoutingKey = "shop", "order.paid"
			}
			l.Error = strings.ReplaceAll(f.error, "%d", fmt.Sprint(i))
			l.FirstSeen = new(afternoon.Add(time.Duration(i)*5*time.Second - f.ago))
			d.MessageID = l.ID
			see(d, &l)
		}
	}
	return messages.Coverage{}, nil
}

func (s *shop) ReadDelayed(_ context.Context, see func(*broker.Delivery, messages.DelayedJob)) (messages.Coverage, error) {
	s.reads.Add(1)
	add := func(n int, queue, task, arg string, in time.Duration) {
		d := &broker.Delivery{}
		d.Body = fmt.Appendf(nil, `{"args":[%q]}`, arg)
		for i := range n {
			id := fmt.Sprint(task, "-", int(in.Minutes())*100+i)
			see(d, messages.DelayedJob{Key: selection.KeyOf(nil, id), ID: id, Task: task, Queue: queue, Due: afternoon.Add(in), Kind: messages.KindLater, Attempt: 1})
		}
	}
	add(8, "mail", "send_reminder", "How was your order?", 1048*time.Minute)
	add(12, "mail", "send_reminder", "Your basket is waiting", 3*time.Minute)
	add(6, "invoices", "create_invoice", "2026-11901", 148*time.Minute)
	add(1, "nightly-export", "export_statements", "2026-12-18", 688*time.Minute)
	for _, t := range s.retries {
		see(&broker.Delivery{}, t)
	}
	return messages.Coverage{}, nil
}
