package jobstore

import (
	"database/sql"
	"encoding/json"
	"time"
)

// column says how one column of magne_job is read and written. statements.go builds the statements from
// these entries.
type column struct {
	name string
	kind string // the SQL type, unless it is TEXT

	read  func(*row) any // returns the destination for sql.Rows.Scan; nil if a row does not need the column
	large bool           // lists leave it out

	// value returns what a change sends for the column, or nil for NULL. The expressions below refer to
	// that as r.NAME, and to the existing record as j. An empty one leaves the column alone.
	value   func(*change) any
	claim   string // in insertClaims
	outcome string // in updateOutcomes
	insert  string // in upsert, for a new record
	update  string // in upsert, for an existing record; excluded.NAME is the result of insert
}

// cancelledSince is true in upsert if the job has a cancellation that no replay has undone. The write of a claim removes
// an undone one, so a cancellation that the claim finds later is new, whatever its time.
const cancelledSince = "j.cancelled > CASE WHEN j.claim > 0 AND j.claim = excluded.claim THEN 0 ELSE COALESCE(excluded.cancelled, 0) END"

// jobColumns describes all columns of magne_job.
var jobColumns = []column{
	{
		name: "id", read: func(r *row) any { return &r.key }, value: func(c *change) any { return c.key },
		claim: "r.id", insert: "r.id",
	},
	{
		name: "state", read: func(r *row) any { return &r.State }, value: func(c *change) any { return string(c.outcome.State) },
		claim: "'running'", outcome: "r.state", insert: "r.state",
		update: "CASE WHEN excluded.state = 'waiting' AND " + cancelledSince + " THEN 'cancelled' ELSE excluded.state END",
	},
	{
		name: "version", kind: "BIGINT", read: func(r *row) any { return &r.version }, value: func(c *change) any { return c.claim.version },
		claim: "1", outcome: "j.version + 1", insert: "r.version", update: "j.version + 1",
	},
	{
		name: "claim", kind: "BIGINT", read: func(r *row) any { return &r.claim }, value: func(c *change) any { return c.claim.id },
		claim: "r.claim", insert: "r.claim", update: "excluded.claim",
	},
	{
		name: "queue", read: func(r *row) any { return orZero(&r.Queue) }, value: func(c *change) any { return c.claim.job.Queue },
		claim: "r.queue", insert: "r.queue", update: "excluded.queue",
	},
	{
		name: "task", read: func(r *row) any { return orZero(&r.Task) }, value: func(c *change) any { return null(clean(c.claim.job.Task, MaxID)) },
		claim: "r.task", insert: "r.task", update: "COALESCE(excluded.task, j.task)",
	},
	{
		name: "digest", kind: "BIGINT", read: func(r *row) any { return orZero(&r.digest) }, value: func(c *change) any { return null(c.claim.job.Digest) },
		claim: "r.digest", insert: "r.digest", update: "COALESCE(excluded.digest, j.digest)",
	},
	{
		name: "attempt", kind: "INTEGER", read: func(r *row) any { return orZero(&r.Attempt) }, value: func(c *change) any { return c.claim.job.Attempt },
		claim: "r.attempt", insert: "r.attempt", update: "excluded.attempt",
	},
	{
		name: "node", read: func(r *row) any { return orZero(&r.Node) }, value: func(c *change) any { return clean(c.claim.job.Node, MaxID) },
		claim: "r.node", insert: "r.node", update: "excluded.node",
	},
	{
		name: "next", read: func(r *row) any { return orZero(&r.next) }, value: func(c *change) any { return null(clean(c.outcome.Next, MaxID)) },
		outcome: "r.next", insert: "r.next", update: "excluded.next",
	},
	{
		name: "started", kind: "BIGINT", read: func(r *row) any { return fromMillis(&r.Started) }, value: (*change).sinceStart,
		claim: "{now}", outcome: "COALESCE({now} - r.started, j.started)",
		insert: "CASE WHEN r.state = 'running' THEN {now} ELSE {now} - r.started END", update: "COALESCE(excluded.started, j.started)",
	},
	{
		name: "updated", read: func(r *row) any { return fromMillis(&r.Updated) },
		claim: "{now}", outcome: "{now}", insert: "{now}", update: "excluded.updated",
	},
	{
		name: "until", kind: "BIGINT", read: func(r *row) any { return orZero(&r.until) }, value: (*change).remaining,
		claim: "{now} + r.until", outcome: "NULL", insert: "{now} + r.until", update: "excluded.until",
	},
	{
		name: "cancelled", kind: "BIGINT", read: func(r *row) any { return orZero(&r.cancelled) }, value: func(c *change) any { return null(c.claim.cancellation) },
		insert: "r.cancelled", update: "CASE WHEN " + cancelledSince + " THEN j.cancelled WHEN excluded.claim = 0 THEN excluded.cancelled END",
	},
	{name: "revision", read: func(r *row) any { return orZero(&r.revision) }},
	{name: "latest_revision", read: func(r *row) any { return orZero(&r.latestRevision) }},
	{
		name: "replacement", read: func(r *row) any { return fromJSON(&r.replacement) }, value: func(c *change) any { return c.note.column() },
		insert: "r.replacement",
	},
	{
		name: "args", read: func(r *row) any { return orZero(&r.Args) }, value: func(c *change) any { return null(c.claim.job.Args) },
		claim: "r.args", insert: "r.args", update: "COALESCE(excluded.args, j.args)",
	},
	{
		name: "progress", read: func(r *row) any { return fromJSON(&r.Progress) }, value: func(c *change) any { return encodeIfSet(c.claim.progress.Load()) },
		outcome: "r.progress", insert: "r.progress", update: "excluded.progress",
	},
	{
		name: "error", read: func(r *row) any { return unlessNull[[]byte](r.setError) }, value: (*change).storedError,
		outcome: "r.error", insert: "r.error",
		update: `CASE WHEN excluded.state IN ('waiting', 'running') AND excluded.until - excluded.updated < {suspendedFor}
			THEN COALESCE(excluded.error, j.error) ELSE excluded.error END`,
	},
	{
		name: "failures", large: true, read: func(r *row) any { return fromJSON(&r.Failures) }, value: func(c *change) any { return null(c.failures) },
		outcome: "COALESCE(r.failures, j.failures)", insert: "r.failures", update: "COALESCE(excluded.failures, j.failures)",
	},
	{
		name: "result", large: true, read: func(r *row) any { return (*[]byte)(&r.Result) }, value: func(c *change) any { return null(string(c.outcome.Result)) },
		outcome: "r.result", insert: "r.result", update: "excluded.result",
	},
}

// remaining returns the milliseconds until the lease ends or the job is due, or nil if no message of
// the job is expected. The record of a job that has ended is kept that much longer.
func (c *change) remaining() any {
	if c.keepFor > 0 {
		return c.keepFor.Milliseconds()
	}
	if c.outcome.State.Final() && c.claim.deleted == nil {
		return nil
	}
	return c.outcome.After.Milliseconds()
}

// storedFailure is the JSON in the column error.
type storedFailure struct {
	Snoozed     bool `json:"snoozed,omitempty"`      // the attempt has not failed, but asked to run later; it comes first for isSnooze
	UnknownTask bool `json:"unknown_task,omitempty"` // no worker has the task, which uses up no attempt; see hasUnknownTask
	Failure
	NextAttempt int   `json:"next,omitempty"`
	Replayed    int64 `json:"replayed,omitempty"`   // when the job of that attempt was last replayed
	Progressed  bool  `json:"progressed,omitempty"` // the run has recorded a step before another one failed
}

// isSnooze is true if the error of the record j is Snoozed. It reads only the start of the text.
const isSnooze = `j.error LIKE '{"snoozed":%'`

// hasUnknownTask is like isSnooze for UnknownTask.
const hasUnknownTask = `j.error LIKE '{"unknown%'`

func (c *change) storedError() any {
	if c.outcome.Error == nil {
		return nil
	}
	stored := storedFailure{Failure: *c.outcome.Error, NextAttempt: c.nextAttempt, Snoozed: c.snoozed, UnknownTask: c.unknownTask, Progressed: c.progressed}
	if c.nextAttempt > 0 {
		stored.Replayed = c.claim.job.replayedAt()
	}
	return encode(stored)
}

func (r *row) setError(text []byte) error {
	var stored storedFailure
	err := json.Unmarshal(text, &stored)
	r.Error = &stored.Failure
	r.nextAttempt = stored.NextAttempt
	r.replayed = stored.Replayed
	return err
}

// null returns nil for the zero value.
func null[T comparable](v T) any {
	if v == *new(T) {
		return nil
	}
	return v
}

// encodeIfSet returns v as JSON, or nil.
func encodeIfSet[T any](v *T) any {
	if v == nil {
		return nil
	}
	return encode(v)
}

// unlessNull is an sql.Scanner that passes a value to the function, and ignores NULL.
type unlessNull[T any] func(T) error

func (f unlessNull[T]) Scan(source any) error {
	var v sql.Null[T]
	if err := v.Scan(source); err != nil || !v.Valid {
		return err
	}
	return f(v.V)
}

func orZero[T any](into *T) sql.Scanner {
	return unlessNull[T](func(v T) error { *into = v; return nil })
}

func fromMillis(into *time.Time) sql.Scanner {
	return unlessNull[int64](func(v int64) error { *into = time.UnixMilli(v).UTC(); return nil })
}

func fromJSON(into any) sql.Scanner {
	return unlessNull[[]byte](func(text []byte) error { return json.Unmarshal(text, into) })
}
