package control

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

// Work says whether the pools of an instance do their work: what GET /v1/pools answers.
type Work struct {
	Pools []PoolWork `json:"pools"`
	// Troubles are what is wrong with the instance as a whole, one sentence each.
	Troubles []string `json:"troubles,omitempty"`
	// Warnings are those of all pools, schedules and throttles.
	Warnings []supervisor.Warning `json:"warnings,omitempty"`

	Connected time.Time `json:"connected,omitzero"` // to the broker; zero: it is not
	Asked     time.Time `json:"asked,omitzero"`     // when the broker last said what waits
}

// PoolWork is the condition of one pool, with the figures that it is judged by.
type PoolWork struct {
	Pool      string    `json:"pool"`
	Queue     string    `json:"queue"`
	DeadQueue string    `json:"dead_queue,omitempty"` // the name of its dead-letter queue
	Condition Condition `json:"condition"`
	Sentence  string    `json:"sentence"`
	StopsAt   Stage     `json:"stops_at,omitempty"`
	Nodes     []string  `json:"nodes"` // its supervisor, or that in each copy

	Messages *int  `json:"messages"` // in its queue; null: not known
	Queued   int64 `json:"queued"`   // taken from there, and not started
	Running  int64 `json:"running"`
	Workers  int64 `json:"workers"` // that are up, of Size
	Size     int64 `json:"size"`

	Throttle *supervisor.Throttle `json:"throttle,omitempty"`

	Deferred      int64     `json:"deferred,omitempty"`      // put off by fair queuing, and not yet back in the queue
	DeferredUntil time.Time `json:"deferred_until,omitzero"` // when the last of them is due

	Consumers   *int `json:"consumers,omitempty"`    // of its queue, on all instances; nil: not known
	DeadLetters *int `json:"dead_letters,omitempty"` // in its dead-letter queue, from all instances; nil: not known

	Retrying  int64     `json:"retries_waiting,omitempty"` // retries that this instance has sent and that are not yet due
	NextRetry time.Time `json:"next_retry,omitzero"`       // when the first of them is due
	LastError string    `json:"last_error,omitempty"`      // of the last attempt that failed

	FailedInARow int64     `json:"failed_in_a_row,omitempty"` // attempts since the last success
	FailingSince time.Time `json:"failing_since,omitzero"`    // when the first of them ended

	Overdue int64 `json:"overdue,omitempty"` // of Running: tasks that have run far longer than usual

	Crashes   int64  `json:"crashes,omitempty"`    // of its workers, since the pool started
	LastCrash string `json:"last_crash,omitempty"` // how the last one ended

	PerMinute    float64       `json:"per_minute"`            // tasks that finish, of late
	Predictable  bool          `json:"predictable,omitempty"` // the backlog is worked off in order and at a steady PerMinute
	Usual        time.Duration `json:"usual_ns,omitempty"`    // the mean time of a task
	LastFinished time.Time     `json:"last_finished,omitzero"`
	Hour         []Minute      `json:"hour,omitempty"` // the present minute last
}

// Waiting is how many tasks have not started, as far as that is known.
func (p *PoolWork) Waiting() int64 {
	if p.Messages == nil {
		return p.Queued
	}
	return p.Queued + int64(*p.Messages)
}

// Says is the condition and its sentence: "Stuck. Nothing has finished for 14 minutes."
func (p *PoolWork) Says() string { return p.Condition.Word() + ". " + p.Sentence }

// Minute is what a pool has done in one minute of the clock.
type Minute struct {
	Start    time.Time `json:"start"`
	Finished int64     `json:"finished"`
	Failed   int64     `json:"failed"`             // of Finished: became dead letters
	Retried  int64     `json:"retried"`            // attempts after which their task was not finished
	Waiting  int64     `json:"waiting"`            // at its end
	Messages int64     `json:"messages,omitempty"` // of Waiting: in the broker's queue

	Errors  int64 `json:"errors,omitempty"`  // attempts that failed, whether retried or not
	Crashes int64 `json:"crashes,omitempty"` // of workers
}

// Condition is the answer to "does this pool do its work?".
type Condition string

// The conditions; docs/liveness.md says when a pool is in which.
const (
	Stopped Condition = "stopped"
	Stuck   Condition = "stuck"
	Failing Condition = "failing"
	Behind  Condition = "falling_behind"
	Paused  Condition = "paused"
	Busy    Condition = "busy"
	Works   Condition = "works"
	Idle    Condition = "idle"
)

// Conditions returns all conditions, the most urgent first.
func Conditions() []Condition {
	return []Condition{Stopped, Stuck, Failing, Behind, Paused, Busy, Works, Idle}
}

// Rank is lower for a condition that needs somebody sooner.
func (c Condition) Rank() int { return slices.Index(Conditions(), c) }

// Word is the condition at the beginning of a sentence: "Falling behind".
func (c Condition) Word() string {
	word := strings.ReplaceAll(string(c), "_", " ")
	first := min(1, len(word))
	return strings.ToUpper(word[:first]) + word[first:]
}

// Stage is a part of the way of a task.
type Stage string

// The stages, in the order in which a task passes them.
const (
	AtBroker  Stage = "broker"
	AtQueue   Stage = "queue"
	AtWorkers Stage = "workers"
	AtTasks   Stage = "tasks"
)

// Distinct keeps the first warning of each kind about each name. The replicas of an instance often
// have the same ones; if their figures differ, the warning that is kept says so.
func Distinct(all []supervisor.Warning) (distinct []supervisor.Warning) {
	const others = " (These are the figures of one replica; others have this warning too.)"
	index := map[[2]string]int{}
	for _, w := range all {
		key := [2]string{w.Kind, w.Name}
		if i, seen := index[key]; !seen {
			index[key], distinct = len(distinct), append(distinct, w)
		} else if cause := strings.TrimSuffix(distinct[i].Cause, others); cause != w.Cause {
			distinct[i].Cause = cause + others
		}
	}
	return distinct
}

func (h *handlers) pools(w http.ResponseWriter, r *http.Request) {
	if h.src.Work == nil {
		write(w, http.StatusNotImplemented, problem{Error: "this instance does not judge its pools"})
		return
	}
	answer(w, r, h.works, func(work Work) any { return work })
}

// Work returns whether the pools do their work; blocking and errors are those of Tree, and
// ErrNotOffered.
func (c Client) Work(ctx context.Context) (Work, error) {
	var work Work
	err := c.get(ctx, "/v1/pools", &work)
	return work, err
}
