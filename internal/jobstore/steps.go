package jobstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/internal/durable"
)

// This file reads and records the steps of jobs; see docs/steps.md. suspend.go has the jobs that wait.

// StepKind says what a step is. Each kind has its own names, so a signal cannot fill another step.
type StepKind string

// The kinds of steps.
const (
	StepFunction StepKind = "step"   // a function, whose result is the value
	StepSleep    StepKind = "sleep"  // a pause, which has no value
	StepSignal   StepKind = "signal" // a signal, which may arrive before the job waits for it
	StepMember   StepKind = "member" // a job that was gathered; its value is a Record
	StepGather   StepKind = "gather" // holds the number of members of a gather; Record.Steps leaves it out
)

// StepState is the state of a step.
type StepState string

// The states of a step.
const (
	StepDone     StepState = "done"
	StepWaiting  StepState = "waiting"
	StepTimedOut StepState = "timed_out"
)

// StepKey identifies a step within its job.
type StepKey struct {
	Name string   `json:"name"` // for a member: the name of its gather, a slash, and its number from 1
	Kind StepKind `json:"kind"`
}

func (k StepKey) column() string { return string(k.Kind) + ":" + k.Name }

func stepKeyOf(column string) StepKey {
	kind, name, _ := strings.Cut(column, ":")
	return StepKey{Name: name, Kind: StepKind(kind)}
}

// Step is what the store knows about one step of a job.
type Step struct {
	StepKey
	State StepState       `json:"state"`
	At    time.Time       `json:"at"`              // when it ended, or when the job began to wait for it
	Due   time.Time       `json:"due,omitzero"`    // in the state StepWaiting: when the wait ends at the latest
	Value json.RawMessage `json:"value,omitempty"` // in a Record, values above 4 KiB are left out

	Left time.Duration `json:"-"` // the time until Due, by the database's clock
}

// The limits on the steps of one job. Members count as steps, and signals have the same limits again.
const (
	MaxStepName  = 100
	MaxJobSteps  = 10_000
	MaxStepBytes = 8 << 20 // for the results of functions, and as much for those of members
)

// ErrTooManySteps is wrapped by the error for a job whose steps exceed MaxJobSteps or MaxStepBytes.
var ErrTooManySteps = fmt.Errorf("a job may have %d steps with %d MiB of values in all: "+
	"keep large data elsewhere, or call restart (task.Restart in Go) to continue without the recorded steps", MaxJobSteps, MaxStepBytes>>20)

// CheckStepName returns an error that wraps ErrInvalid if no step or signal can have this name.
func CheckStepName(name string) error {
	if name == "" || len(name) > MaxStepName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf("%w: the name %.40q must have 1 to %d bytes of UTF-8, without control characters", ErrInvalid, name, MaxStepName)
	}
	return nil
}

// CheckStepValue returns an error that wraps ErrInvalid if the store cannot record this value.
func (s *Store) CheckStepValue(value json.RawMessage) error {
	switch {
	case len(value) > MaxStepBytes:
		return fmt.Errorf("%w: the value has %d bytes, and %w", ErrInvalid, len(value), ErrTooManySteps)
	case !utf8.Valid(value) || !json.Valid(value):
		return fmt.Errorf("%w: the value is not JSON", ErrInvalid)
	}
	return nil
}

// Key returns the key of the job's record. It is the job's id, unless several queues have run that id.
func (c *Claim) Key() string { return c.key }

// LoadSteps returns the steps of a claimed job, after it has recorded the timeouts that are due. It
// blocks until the database has answered or ctx ends.
func (s *Store) LoadSteps(ctx context.Context, c *Claim) ([]Step, error) {
	rows, now, err := s.LoadRows(ctx, c)
	return stepsOf(rows, now), err
}

// ErrClaimLost is the error of [Store.RecordStep] if another attempt has taken over the job. Nothing is recorded then.
var ErrClaimLost = errors.New("another worker has claimed the job")

// RecordStep records the value of a step unless it has one, and returns the value that it has now. The
// value must have passed [Store.CheckStepValue]. number orders steps that end in the same millisecond.
// RecordStep blocks until the value is on disk or ctx ends. In that case [Store.Run] still writes it.
func (s *Store) RecordStep(ctx context.Context, c *Claim, k StepKey, number int, value json.RawMessage) (json.RawMessage, error) {
	rows := []durable.Row{{Kind: string(k.Kind), Name: k.Name, Number: number, Value: value}}
	if err := s.RecordRows(ctx, c, rows); err != nil {
		return nil, err
	}
	return rows[0].Value, nil
}

func (s *Store) putAndWait(ctx context.Context, values ...*stepValue) error {
	written := make(chan struct{}, len(values))
	for _, v := range values {
		v.done = func() { written <- struct{}{} }
	}
	s.queueValues(values...)
	for range values {
		select {
		case <-written:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Membership says which job gathers a job. It is zero for a job that is not a member.
type Membership struct {
	Parent string // the parent's Claim.Key
	Name   string // the name of the parent's step
}

// ReportMember gives the record of a member that has ended to its parent. [Store.Finish] does that for
// each outcome, so this is needed only for a member that has no outcome to write. It blocks until the
// record is on disk or ctx ends.
func (s *Store) ReportMember(ctx context.Context, m Membership, r Record) error {
	return s.ReportUnclaimed(ctx, &Job{ID: r.ID, Member: m}, r)
}

// ReportUnclaimed is like [Store.ReportMember] for the job j.
func (s *Store) ReportUnclaimed(ctx context.Context, j *Job, r Record) error {
	if v := s.reportOf(j, &r); v != nil {
		return s.putAndWait(ctx, v)
	}
	return nil
}

// memberValue returns the value for the parent of a member that has ended, or nil if there is no parent.
func (s *Store) memberValue(m Membership, r *Record) *stepValue {
	if m.Parent == "" {
		return nil
	}
	reported := Record{ID: r.ID, State: r.State, Task: r.Task, Queue: r.Queue, Attempt: r.Attempt, Result: r.Result, Error: r.Error}
	v := &stepValue{key: clean(m.Parent, 2*MaxID), name: StepKey{clean(m.Name, MaxID), StepMember}.column(), value: encode(reported), wakes: true}
	v.gather = StepKey{clean(m.Name[:max(strings.LastIndex(m.Name, "/"), 0)], MaxID), StepGather}.column()
	if len(r.Result) > smallResult {
		v.withoutResult = encode(withoutResult(reported))
	}
	return v
}

// markCorrected keeps the digest of the first job, which has recorded the steps. A job that has only signals gets no row.
const markCorrected = `INSERT INTO magne_step (job, name, number, at, value)
SELECT $1, '` + durable.KindCorrected + `:', 0, {now}, $3 WHERE (SELECT version FROM magne_job WHERE id = $1) = $2 AND
  (SELECT 1 FROM magne_step WHERE job = $1 AND name NOT LIKE 'inbox:%' AND (name NOT LIKE 'signal:%' OR claim IS NOT NULL) LIMIT 1) IS NOT NULL
ON CONFLICT (job, name) DO NOTHING`

// handOverSteps deletes the steps of a record before j takes over its id. If j corrects the record's job, the steps
// are only marked, and its run decides about them.
func (s *Store) handOverSteps(ctx context.Context, old *row, j *Job) error {
	if old.isCorrectedBy(j) {
		return s.writeSingle(ctx, true, statement{sql: markCorrected, args: []any{old.key, old.version, strconv.FormatInt(old.digest, 10)}})
	}
	return s.writeSingle(ctx, true, statement{
		sql:  "DELETE FROM magne_step WHERE job = $1 AND (SELECT version FROM magne_job WHERE id = $1) = $2",
		args: []any{old.key, old.version},
	})
}
