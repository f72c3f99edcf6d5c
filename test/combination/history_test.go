package combination

import (
	"fmt"
	"slices"
	"strings"
)

// run is one execution of a job: a start event, and the end event if the worker wrote one.
type run struct {
	start    event
	end      *event
	from, to int // positions in the journal; to is 0 without an end

	// lost is true if the run's process died, for a reason that is part of the scenario,
	// before it had certainly reported the result.
	lost bool
}

func (r *run) result() string {
	if r.end == nil {
		return "no end"
	}
	return r.end.Result
}

// history is what the record says about one job.
type history struct {
	*job
	parent    *history
	published *event // nil if a worker sends the job
	position  int    // of published in the journal
	runs      []*run
	dead      []deadLetter
	replies   []reply
	left      int
	doneAt    int // the position in the journal where its record was first seen to say done; 0: never
}

func (h *history) root() *history {
	for h.parent != nil {
		h = h.parent
	}
	return h
}

// firstSuccess returns the successful run that ended first, or nil.
func (h *history) firstSuccess() (first *run) {
	for _, r := range h.runs {
		if r.result() == "ok" && (first == nil || r.to < first.to) {
			first = r
		}
	}
	return first
}

// sent reports whether the job's message should exist.
func (h *history) sent() bool {
	return h.published != nil || h.parent != nil && h.parent.firstSuccess() != nil
}

func (h *history) lostRuns() int {
	return count(h.runs, func(r *run) bool { return r.lost })
}

func (h *history) String() string {
	parts := []string{fmt.Sprintf("plan %v, body %d, header %d", h.Plan, h.Body, h.header)}
	for _, r := range h.runs {
		parts = append(parts, fmt.Sprintf("line %d: attempt %d on instance %d, pid %d: %s", r.from+1, r.start.Attempt, r.start.Instance, r.start.PID, r.result()))
	}
	for _, d := range h.dead {
		parts = append(parts, d.String())
	}
	for _, r := range h.replies {
		parts = append(parts, "reply "+r.State)
	}
	return strings.Join(parts, "; ")
}

// span is an action or a fault, by its positions in the journal.
type span struct {
	name     string
	from, to int
}

// analysis is a record, arranged for the rules.
type analysis struct {
	*scenario
	*record
	histories []*history // in the order of scenario.jobs
	byKey     map[string]*history
	runs      []*run // in the order of their starts
	spans     []span
	unknown   []string // keys in the record that no job has
}

func analyze(s *scenario, r *record) *analysis {
	a := &analysis{scenario: s, record: r, byKey: map[string]*history{}}
	for _, j := range s.jobs {
		h := &history{job: j}
		if j.parent != nil {
			h.parent = a.byKey[j.parent.Key]
		}
		a.histories, a.byKey[j.Key] = append(a.histories, h), h
	}
	for i := range r.journal {
		a.addEvent(i)
	}
	a.markLostRuns()
	for _, d := range r.dead {
		h := a.find(d.key)
		h.dead = append(h.dead, d)
	}
	for _, reply := range r.replies {
		h := a.find(reply.key)
		h.replies = append(h.replies, reply)
	}
	for _, key := range r.left {
		a.find(key).left++
	}
	for key := range r.states {
		a.find(key)
	}
	return a
}

func (a *analysis) find(key string) *history {
	if h := a.byKey[key]; h != nil {
		return h
	}
	a.unknown = append(a.unknown, key)
	return &history{}
}

func (a *analysis) addEvent(i int) {
	switch e := &a.journal[i]; e.Kind {
	case evPublish:
		h := a.find(e.Key)
		h.published, h.position = e, i
	case evRecord:
		if h := a.find(e.Key); h.doneAt == 0 {
			h.doneAt = i
		}
	case evStart:
		h, r := a.find(e.Key), &run{start: *e, from: i}
		h.runs, a.runs = append(h.runs, r), append(a.runs, r)
	case evEnd:
		for _, r := range a.find(e.Key).runs {
			if r.end == nil && r.start.PID == e.PID && r.start.Attempt == e.Attempt {
				r.end, r.to = e, i
				break
			}
		}
	case evBegin:
		a.spans = append(a.spans, span{e.Name, i, len(a.journal) - 1})
	case evDone:
		a.spans[len(a.spans)-1].to = i
	}
}

// markLostRuns finds the processes that the scenario killed, and in each the runs that may
// not have been reported. A worker reports a run before it reuses the run's slot. A run that ignores
// its timeout or cancellation is lost with its process, but no other run may be.
func (a *analysis) markLostRuns() {
	died := map[int]bool{}
	for _, e := range a.journal {
		if e.Kind == evKillWorker || e.Result == "crash" {
			died[e.PID] = true
		}
	}
	laterStarts := map[int][]int{} // by pid, the last start first
	for _, r := range slices.Backward(a.runs) {
		if pid := r.start.PID; died[pid] {
			starts := laterStarts[pid]
			r.lost = r.end == nil || len(starts) < a.concurrency || starts[a.concurrency-1] < r.to
			laterStarts[pid] = append(starts, r.from)
		}
		if h := a.byKey[r.start.Key]; h != nil && strings.HasPrefix(h.action(r.start.Attempt), "ignore-cancel") {
			r.lost = true
		}
	}
}

// action is what the job does in an attempt.
func (j *job) action(attempt int) string { return j.Plan[max(1, min(attempt, len(j.Plan)))-1] }

// disconnects returns the connection cuts, instance kills and broker restarts that can have affected the job:
// those that were not over when it, or the job that it descends from, was published.
func (a *analysis) disconnects(h *history) []span {
	var found []span
	for _, s := range a.spans {
		if slices.Contains([]string{cutConnection, killInstance, restartBroker, killBroker}, s.name) && h.root().position < s.to {
			found = append(found, s)
		}
	}
	return found
}

// copies is how many messages of the job can exist at a position in the journal.
func (a *analysis) copies(h *history, position int) int {
	return a.copiesOfAttempt(h, len(h.Plan), position)
}

// copiesOfAttempt is copies for one attempt. A disconnect can lose the acks of both a message and its
// sender, which then sends one more copy. Only the other disconnects can double that copy.
func (a *analysis) copiesOfAttempt(h *history, attempt, position int) int {
	if a.has(ackTimeout) { // on a busy machine, any job can reach the timeout
		return a.instances
	}
	doubled := 1 << min(a.doublings(h, position), 16)
	return doubled + a.resends(h, attempt, position)*(doubled/2)
}

// resends is how often the sender of an attempt has sent it again before a position in the journal. It is 0
// unless a disconnect can have affected the first message.
func (a *analysis) resends(h *history, attempt, position int) int {
	senders := h.senders(attempt)
	sent := count(senders, func(r *run) bool { return r.to < position })
	affectsFirst := func(s span) bool { return senders[0].from < s.to && s.from < position }
	if sent < 2 || !slices.ContainsFunc(a.disconnects(h), affectsFirst) {
		return 0
	}
	return sent - 1
}

// senders returns the runs that can have sent an attempt: those of the previous attempt, or of the parent.
func (h *history) senders(attempt int) []*run {
	switch {
	case attempt > 1:
		return slices.DeleteFunc(slices.Clone(h.runs), func(r *run) bool {
			return r.start.Attempt != attempt-1 || r.end == nil || r.result() == "snooze"
		})
	case h.parent != nil:
		return slices.DeleteFunc(slices.Clone(h.parent.runs), func(r *run) bool { return r.result() != "ok" })
	}
	return nil
}

// doublings is how often the messages of the job can have doubled before a position in the journal. Each
// disconnect can do that: a message is republished, and the ack of the original is lost.
// A Celery worker publishes retries and child jobs itself, so its death can do the same.
func (a *analysis) doublings(h *history, position int) int {
	doublings := count(a.disconnects(h), func(s span) bool { return s.from < position })
	if h.root().outbox { // the relay may also publish its row again, as it does if it cannot delete it
		doublings = 2*doublings + count(a.spans, func(s span) bool { return s.name == outage && a.has(postgres) && s.from < position })
	}
	// At a shutdown, RabbitMQ closes its connections one after another, so it can still redeliver a job
	// to each of the other instances. With three instances, that allows four runs.
	if a.instances > 1 && a.has(rabbitMQ) {
		doublings += count(a.disconnects(h), func(s span) bool { return s.name == restartBroker && s.from < position })
	}
	if a.has(celery) {
		for ; h != nil; h = h.parent {
			doublings += h.lostRuns()
		}
	}
	return doublings
}

// delayed reports whether the machine was so slow that the job may have reached the pool's
// timeout without being meant to. The job's result is then not predictable.
func (a *analysis) delayed(h *history) bool {
	if a.timeout == 0 {
		return false
	}
	last := a.journal[len(a.journal)-1].Time
	if p := h.root().published; p != nil && a.load.frozen(p.Time, last) {
		return true
	}
	return slices.ContainsFunc(h.runs, func(r *run) bool {
		action := h.action(r.start.Attempt)
		return action != "hang" && action != "ignore-cancel" && r.end != nil && r.end.Time.since(r.start.Time) > a.timeout*2/3
	})
}

func count[T any](values []T, match func(T) bool) (n int) {
	for _, v := range values {
		if match(v) {
			n++
		}
	}
	return n
}
