package durable

import (
	"encoding/json"
	"slices"
	"strconv"
)

// This file decides whether the recorded steps of a job belong to the arguments in its message.

// IsCorrected reports whether the steps were recorded by another job, whose id the job with this digest has taken over.
func IsCorrected(rows []Row, digest func() int64) bool {
	i := slices.IndexFunc(rows, func(r Row) bool { return r.Kind == KindCorrected })
	if i < 0 || string(rows[i].Value) == strconv.FormatInt(digest(), 10) {
		return false
	}
	// A later step shows that the job was accepted, although the row was not deleted.
	return !slices.ContainsFunc(rows, func(r Row) bool { return r.Kind == "step" && r.At > rows[i].At })
}

// IsFirstRunSinceHandover reports whether the steps were handed over to a job that has not recorded any since. Its claim
// does not show that if the job was cancelled before it started.
func IsFirstRunSinceHandover(rows []Row) bool {
	i := slices.IndexFunc(rows, func(r Row) bool { return r.Kind == KindCorrected })
	return i >= 0 && !slices.ContainsFunc(rows, func(r Row) bool { return (r.IsWork() || r.Kind == KindFailure) && r.At > rows[i].At })
}

// RefusesNewJob reports whether a newly sent job with this digest would fail because the steps are those of another job.
// After a restart it would not, because it begins a round of its own or continues the latest one.
func RefusesNewJob(rows []Row, digest int64) bool {
	rounds := 0
	for _, r := range rows {
		if r.Kind != KindRound {
			continue
		}
		rounds++
		if rounds > 1 || r.IsWork() {
			return false
		}
	}
	return IsCorrected(rows, func() int64 { return digest }) && slices.ContainsFunc(rows, Row.IsWork)
}

// IsWork reports whether the row stands for something that a later run does not do again. A failed step is tried again.
func (r Row) IsWork() bool {
	switch r.Kind {
	case "step", KindBegan:
		return !IsStoppedStep(r.Name)
	case "sleep", "gather", KindWait, KindSent:
		return true
	case "signal":
		return r.Waited
	case KindRound:
		var round Round
		return json.Unmarshal(r.Value, &round) == nil && round.Arguments != nil
	}
	return false
}

// Choice says with which arguments a job runs.
type Choice int

// The results of [Round.Choose].
const (
	UseMessage Choice = iota // those of its message, with the steps of the round
	UseRound                 // those of the round, with its steps
	BeginRound               // those of its message, without steps
	StaleEdit                // none, because an operator has edited the arguments of an earlier round
)

// Delivery describes the message with which a job is to run.
type Delivery struct {
	Hash         string // of its arguments
	HasRound     bool   // it comes from a dead letter that had the arguments of the latest round
	RepeatsRound bool   // its arguments equal those of the latest round
	Corrected    bool   // see IsCorrected
	Edited       bool   // see Replay
}

// Choose decides about a job whose latest round is r.
func (r *Round) Choose(d Delivery) Choice {
	switch {
	case r.Arguments == nil, d.HasRound:
		return UseMessage
	case d.Hash == r.Replaces, d.Hash == r.First, d.RepeatsRound:
		return UseRound
	case d.Corrected:
		return BeginRound
	case d.Edited:
		return StaleEdit
	}
	return UseMessage // it has already run with them
}

// GatherChecksum returns the Row.Checksum of a gather, from hashes of its job's arguments and of its members.
func GatherChecksum(arguments, members uint32) int64 {
	return int64(arguments>>1|1)<<32 | int64(members)
}

// HasOtherMembers reports whether both the job's arguments and the members of a gather have changed. Members that
// change by themselves, for example because they contain the time, are the same members. recorded may be 0.
func HasOtherMembers(recorded, current int64) bool {
	return recorded != 0 && recorded>>32 != current>>32 && uint32(recorded) != uint32(current) //nolint:gosec // the lower halves
}
