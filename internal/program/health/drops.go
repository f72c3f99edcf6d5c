package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/queuemode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file notices that the broker expires or drops jobs or dead letters. A client cannot see policies,
// so it compares the length of each dead-letter queue with what the pools have put there.

const (
	// MostRead is how many dead letters are read to find those that the broker has added.
	MostRead = 1000
	// dropsLast is how long a warning lasts after its latest evidence.
	dropsLast = failingMinutes * time.Minute
	// A queue is read less often the longer it is, because hosted plans count deliveries.
	readPause          = time.Minute
	readPausePerLetter = 10 * time.Second
	// An operator may remove a few dead letters between two probes. A queue counts as dropping them if
	// it has not shrunk and leastMissing are missing, or if it has kept the same length leastUnchanged times.
	leastMissing   = 10
	leastUnchanged = 3
)

// Death says that the broker has moved a message to a dead-letter queue.
type Death struct {
	Queue  string // where the message was
	Reason string // as in x-death
	OwnTTL bool   // the message had an expiration of its own
	Time   time.Time
}

// Drops finds the losses. It is not safe for concurrent use.
type Drops struct {
	// QueueOf returns how a pool declares its queue, and false if that is unknown.
	QueueOf func(pool string) (broker.Queue, bool)
	// Read returns the deaths among the first MostRead messages of a dead-letter queue. It may block.
	Read func(queue string) ([]Death, error)

	queues map[string]*deadQueue // by name
	raised map[warningKey]raisedWarning
}

type warningKey struct{ kind, pool string }

type raisedWarning struct {
	supervisor.Warning
	at time.Time
}

// deadQueue is what is known about one dead-letter queue.
type deadQueue struct {
	last               deadSample
	missing, unchanged int64     // since the queue last shrank
	unread             bool      // it has gained messages that the pools here have not put there
	readAt, nextRead   time.Time // readAt is at first the time of the first sample
}

// deadSample is a dead-letter queue at one probe.
type deadSample struct {
	length int64
	// The pools' counters change during a probe, so their net additions are known only to be in this range.
	leastAdded, mostAdded int64
	pauses                int64
	backlog               bool // jobs may be waiting on the broker, where they could expire
}

// Observe handles the answer of a probe. before and after are the pools' statistics from before and
// after that probe.
func (d *Drops) Observe(before, after []actors.PoolStats, a *Answer) {
	next := map[string]*deadQueue{}
	for i := range after {
		name := after[i].DeadQueue
		if _, seen := next[name]; seen {
			continue
		}
		q := d.queues[name]
		if sample, ok := sampleDead(name, before, after, a); ok && q == nil {
			q = &deadQueue{last: sample, readAt: a.At}
		} else if ok {
			d.compare(q, sample, &after[i], a.At)
			d.readIfDue(q, name, after, a.At)
		}
		next[name] = q
	}
	d.queues = next
}

// sampleDead reports false if the length of the queue is unknown, or if a reader may hold its messages.
func sampleDead(name string, before, after []actors.PoolStats, a *Answer) (s deadSample, ok bool) {
	dead, known := a.queue(name)
	if !known || dead.Consumers > 0 {
		return s, false
	}
	s.length = int64(dead.Ready)
	for i := range before {
		if before[i].DeadQueue == name {
			s.leastAdded += before[i].NetDeadLetters
		}
	}
	for i := range after {
		if p := &after[i]; p.DeadQueue == name {
			s.mostAdded += p.NetDeadLetters + p.Copies
			s.pauses += p.Pauses
			s.backlog = s.backlog || a.Queues[p.Queue].Ready > 0 || p.Paused || !p.Consuming
		}
	}
	return s, true
}

func (d *Drops) compare(q *deadQueue, s deadSample, p *actors.PoolStats, now time.Time) {
	last := q.last
	q.last = s
	grown := s.length - last.length
	waited := s.backlog || last.backlog || s.pauses != last.pauses
	if grown > s.mostAdded-last.leastAdded && waited && last.length < MostRead {
		q.unread = true
	}
	missing := s.leastAdded - last.mostAdded - grown
	switch {
	case grown < 0 || s.length == 0 || grown > 0 && missing <= 0: // a purge or a replay, or the queue has room
		q.missing = 0
		q.unchanged = 0
		return
	case missing <= 0:
		return
	case grown == 0:
		q.unchanged++
	}
	q.missing += missing
	if queue, known := d.QueueOf(p.Pool); known && !hasOwnLimit(queue.Dead) && (q.missing >= leastMissing || q.unchanged >= leastUnchanged) {
		d.raise(droppedLetters(p, q.missing, s.length), now)
	}
}

// readIfDue reads the queue if it has gained messages from elsewhere. Other instances add their dead
// letters too, so only the messages show whether the broker has added any.
func (d *Drops) readIfDue(q *deadQueue, name string, pools []actors.PoolStats, now time.Time) {
	if !q.unread || q.last.length == 0 || now.Before(q.nextRead) {
		return
	}
	pause := readPause + time.Duration(min(q.last.length, MostRead))*readPausePerLetter
	q.nextRead = now.Add(pause)
	deaths, err := d.Read(name)
	if err != nil {
		return
	}
	since := q.readAt.Add(-time.Minute) // the broker's clock may be behind
	q.unread = false
	q.readAt = now
	for i := range pools {
		p := &pools[i]
		queue, known := d.QueueOf(p.Pool)
		if !known || p.DeadQueue != name {
			continue
		}
		if reasons := unwanted(deaths, &queue, since); len(reasons) > 0 {
			d.raise(droppedJobs(p, reasons), now)
			q.nextRead = now.Add(min(pause, dropsLast/2))
		}
	}
}

// unwanted counts by reason the jobs of q that the broker has dead-lettered since a time, without those
// whose cause the user has chosen.
func unwanted(deaths []Death, q *broker.Queue, since time.Time) map[string]int64 {
	reasons := map[string]int64{}
	for _, d := range deaths {
		switch {
		case d.Queue != q.Name || d.Time.Before(since):
		case d.Reason == "expired" && !d.OwnTTL && !mayHave(q, "x-message-ttl"),
			d.Reason == "maxlen" && !mayHave(q, "x-max-length", "x-max-length-bytes"),
			d.Reason == "delivery_limit":
			reasons[d.Reason]++
		}
	}
	return reasons
}

// mayHave reports whether q has one of the arguments, or has unknown arguments.
func mayHave(q *broker.Queue, args ...string) bool {
	return queuemode.AsItIs(q) || slices.ContainsFunc(args, func(name string) bool { return q.Args[name] != nil })
}

func hasOwnLimit(q *broker.Queue) bool {
	return q == nil || mayHave(q, "x-message-ttl", "x-max-length", "x-max-length-bytes")
}

func droppedJobs(p *actors.PoolStats, reasons map[string]int64) supervisor.Warning {
	causes := map[string]string{"expired": "a message-ttl", "maxlen": "a length limit", "delivery_limit": "the delivery limit"}
	w := supervisor.Warning{Kind: warning.JobsDropped, Name: p.Pool, Cause: "The broker has moved jobs of the queue " + p.Queue + " to the dead-letter queue by itself:"}
	separator := ""
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		w.Cause += fmt.Sprintf("%s %s because of %s", separator, display.Quantity(reasons[reason], "job"), causes[reason])
		separator = ","
	}
	w.Cause += "."
	w.Remedy = fmt.Sprintf("Exclude the queue from the policy that sets this limit; `rabbitmqctl list_policies` lists the policies. "+
		"`magne-actors dlq groups %[1]s` shows the jobs, and `magne-actors dlq replay %[1]s --reason REASON` runs them. "+
		"Do that soon: the same policy may delete dead letters.", p.Queue)
	return w
}

func droppedLetters(p *actors.PoolStats, missing, length int64) supervisor.Warning {
	return supervisor.Warning{
		Kind: warning.DeadLettersDropped, Name: p.Pool,
		Cause: fmt.Sprintf("The dead-letter queue %s stays at %s, and has lost at least %d. Unless a command has removed them, a policy with max-length or message-ttl deletes them.",
			p.DeadQueue, display.Quantity(length, "message"), missing),
		Remedy: "Exclude the queue from that policy. For the queues magne.v1.*, `magne-actors topology policy` prints a policy that protects them.",
	}
}

func (d *Drops) raise(w supervisor.Warning, now time.Time) {
	if d.raised == nil {
		d.raised = map[warningKey]raisedWarning{}
	}
	d.raised[warningKey{w.Kind, w.Name}] = raisedWarning{w, now}
}

// Warnings returns the warnings whose evidence is recent, ordered by kind and pool.
func (d *Drops) Warnings(now time.Time) (all []supervisor.Warning) {
	maps.DeleteFunc(d.raised, func(_ warningKey, w raisedWarning) bool { return now.Sub(w.at) >= dropsLast })
	for _, w := range d.raised {
		all = append(all, w.Warning)
	}
	slices.SortFunc(all, func(a, b supervisor.Warning) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all
}
