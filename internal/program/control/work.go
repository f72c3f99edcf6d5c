package control

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Work is the condition of an instance's pools: the response to GET /v1/pools.
type Work struct {
	Pools []PoolWork `json:"pools"`
	// Troubles are what is wrong with the instance as a whole, one sentence each.
	Troubles []string `json:"troubles,omitempty"`
	// Warnings are those of all pools, schedules and throttles.
	Warnings []supervisor.Warning `json:"warnings,omitempty"`

	Connected time.Time `json:"connected,omitzero"` // when the broker connection was established; zero while disconnected
	Asked     time.Time `json:"asked,omitzero"`     // when the broker last reported the queue lengths
}

// PoolWork is the condition of one pool, with the statistics from which it is derived.
type PoolWork struct {
	Pool      string    `json:"pool"`
	Queue     string    `json:"queue"`
	DeadQueue string    `json:"dead_queue,omitempty"` // the name of its dead-letter queue
	Condition Condition `json:"condition"`
	Sentence  string    `json:"sentence"`
	Advice    string    `json:"advice,omitempty"` // the setting with which waiting jobs would start sooner; not a warning
	StopsAt   Stage     `json:"stops_at,omitempty"`
	Nodes     []string  `json:"nodes"` // id of the pool's supervisor, one per replica

	Messages *int  `json:"messages"` // ready messages in the broker's queue; nil if unknown
	Queued   int64 `json:"queued"`   // prefetched tasks that have not started
	Running  int64 `json:"running"`
	Workers  int64 `json:"workers"` // how many of the Size workers are up
	Size     int64 `json:"size"`
	MinSize  int64 `json:"min_size,omitempty"` // with autoscaling, the limits of Size
	MaxSize  int64 `json:"max_size,omitempty"`

	Paused bool `json:"paused,omitempty"` // by an operator, whatever its Condition

	Throttle  *supervisor.Throttle  `json:"throttle,omitempty"`  // the one that holds its jobs back
	Throttles []supervisor.Throttle `json:"throttles,omitempty"` // those of the pool and of its tasks

	Deferred      int64     `json:"deferred,omitempty"`      // put off by fair queuing, and not yet back in the queue
	DeferredUntil time.Time `json:"deferred_until,omitzero"` // when the last of them is due

	Backlog      Backlog `json:"backlog,omitempty"`       // jobs that wait in the job store, on all instances; not in Deferred
	OtherDelayed int64   `json:"other_delayed,omitempty"` // messages in the delay queues that may be jobs deferred before a restart

	Scheduled int64 `json:"scheduled,omitempty"` // jobs of Celery or Dramatiq that are due soon and wait in this instance

	Sleeping int64 `json:"sleeping,omitempty"` // jobs with steps that sleep or retry a step, on all instances
	Awaiting int64 `json:"awaiting,omitempty"` // those that wait for a signal or for the jobs that they gather

	Consumers   *int `json:"consumers,omitempty"`    // consumers of the queue on all instances; nil if unknown
	DeadLetters *int `json:"dead_letters,omitempty"` // in its dead-letter queue, from all instances; nil: not known

	KeepsRecords bool  `json:"-"`                    // see actors.PoolStats
	Revokes      bool  `json:"-"`                    // see actors.PoolStats
	NotFailed    int64 `json:"not_failed,omitempty"` // how many of DeadLetters are presumably this instance's cancelled jobs and expected errors

	Retrying  int64     `json:"retries_waiting,omitempty"` // retries that are not yet due; only those of this instance unless FromRecords
	NextRetry time.Time `json:"next_retry,omitzero"`       // when the first of them is due
	LastError string    `json:"last_error,omitempty"`      // error of the last failed attempt

	FromRecords  bool  `json:"from_records,omitempty"`         // Retrying comes from the job store
	Replacements int64 `json:"replacements_waiting,omitempty"` // jobs that wait for the job that they replace, on all instances
	OwnRetries   int64 `json:"-"`                              // this instance's waiting retries, including those of steps

	FailedInARow int64     `json:"failed_in_a_row,omitempty"` // attempts since the last success
	FailingSince time.Time `json:"failing_since,omitzero"`    // when the first of them ended

	Overdue int64 `json:"overdue,omitempty"` // how many of Running have run far longer than usual, or beyond their timeout

	Crashes   int64  `json:"crashes,omitempty"`    // worker crashes since the pool started
	LastCrash string `json:"last_crash,omitempty"` // how the last crashed worker exited

	DroppedResults DroppedResults `json:"dropped_results,omitempty"` // since the pool started; not a warning

	PerMinute    float64       `json:"per_minute"`            // recent rate of finished tasks
	Predictable  bool          `json:"predictable,omitempty"` // the backlog is worked off in order and at a steady PerMinute
	Usual        time.Duration `json:"usual_ns,omitempty"`    // the mean time of a task
	LastFinished time.Time     `json:"last_finished,omitzero"`
	Hour         []Minute      `json:"hour,omitempty"` // per-minute history, ending with the current minute
}

// Waiting is how many tasks have not started, as far as that is known.
func (p *PoolWork) Waiting() int64 {
	if p.Messages == nil {
		return p.Queued
	}
	return p.Queued + int64(*p.Messages)
}

// Listed reports whether a list of pools for people includes this one. The built-in pool that answers
// requests about jobs is left out, unless it has a problem.
func (p *PoolWork) Listed(warnings []supervisor.Warning) bool {
	return p.Pool != jobstore.Queue || p.Condition.Rank() < Busy.Rank() ||
		slices.ContainsFunc(warnings, func(w supervisor.Warning) bool { return w.Name == p.Pool })
}

// Says returns the condition followed by its explanation: "Stuck. Nothing has finished for 14
// minutes."
func (p *PoolWork) Says() string { return p.Condition.Word() + ". " + p.Sentence }

// Minute is what a pool has done in one minute of the clock.
type Minute struct {
	Start    time.Time `json:"start"`
	Finished int64     `json:"finished"`
	Failed   int64     `json:"failed"`             // how many of Finished became dead letters
	Retried  int64     `json:"retried"`            // attempts after which their task was not finished
	Waiting  int64     `json:"waiting"`            // backlog at the end of the minute
	Messages int64     `json:"messages,omitempty"` // how many of Waiting were in the broker's queue
	Stored   int64     `json:"stored,omitempty"`   // jobs that waited for a limit in the job store at its end

	Errors  int64 `json:"errors,omitempty"`  // attempts that failed, whether retried or not
	Crashes int64 `json:"crashes,omitempty"` // worker crashes

	// FailedStarts is how many of Crashes are failed starts, and FixedStarts how many of those had happened when all
	// workers were last up.
	FailedStarts int64 `json:"-"`
	FixedStarts  int64 `json:"-"`

	Undelivered int64 `json:"undelivered,omitempty"` // child jobs that became dead letters; they are not in Finished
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

// Rank orders conditions by urgency. The most urgent has the lowest rank.
func (c Condition) Rank() int { return slices.Index(Conditions(), c) }

// Word is the condition at the beginning of a sentence: "Falling behind".
func (c Condition) Word() string {
	return display.Capital(strings.ReplaceAll(string(c), "_", " "))
}

// Stage is a step on a task's path from the broker to its handler.
type Stage string

// The stages, in the order in which a task passes them.
const (
	AtBroker  Stage = "broker"
	AtQueue   Stage = "queue"
	AtWorkers Stage = "workers"
	AtTasks   Stage = "tasks"
)

// Distinct keeps the first warning of each kind about each name and task. The replicas of an instance often
// have the same ones; if their figures differ, the warning that is kept says so.
func Distinct(all []supervisor.Warning) (distinct []supervisor.Warning) {
	const others = " (These are the figures of one replica; others have this warning too.)"
	index := map[[3]string]int{}
	for _, w := range all {
		key := [3]string{w.Kind, w.Name, w.Task}
		if i, seen := index[key]; !seen {
			index[key] = len(distinct)
			distinct = append(distinct, w)
		} else if cause := strings.TrimSuffix(distinct[i].Cause, others); cause != w.Cause {
			distinct[i].Cause = cause + others
		}
	}
	return distinct
}

func (h *handlers) pools(w http.ResponseWriter, r *http.Request) {
	if h.src.Work == nil {
		write(w, http.StatusNotImplemented, problem{Error: "this instance does not report the health of its pools"})
		return
	}
	serveSnapshot(w, r, h.works, func(work Work) any { return work })
}

// Work returns the condition of the instance's pools. It blocks and fails like Tree, and can also
// return ErrNotOffered.
func (c Client) Work(ctx context.Context) (Work, error) {
	var work Work
	err := c.get(ctx, "/v1/pools", &work)
	return work, err
}
