package steps

import (
	"cmp"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
)

// This file keeps a job from using the steps of other arguments, and from repeating steps that are no longer stored.

const (
	errStepsGone = misuse("any steps that this job had recorded are no longer stored, for example because store.keep_failed has passed: " +
		"to run all of them again, use `dlq replay --force`")
	errOtherArguments = misuse("the recorded steps of this id belong to a job with other arguments: to start from the beginning, " +
		"send the job with a new id; to keep those steps, replay this dead letter with `dlq replay --force`")
	errStaleEdit = misuse("the edited arguments were those from before the job's last restart, so they do not fit its recorded steps: " +
		"this dead letter has the current ones, so edit it again and replay it")
	errOtherMembers = misuse("the job's arguments have changed, and its recorded members had other arguments: " +
		"restore the job's arguments, or send it with a new id")
)

// Restart is the latest round of a job that has restarted.
type Restart struct {
	Round     int
	Arguments *durable.Arguments // nil if they are those of the message
}

// Restarted returns nil unless the job has restarted.
func (s *Run) Restarted() *Restart { return s.restarted.Load() }

// HasWork reports whether the job has recorded anything that a replay must not repeat. known is false if the run has
// not been able to use the job's steps.
func (s *Run) HasWork() (has, known bool) {
	return s.hasWork.Load(), s.accepted.Load() || s.hasWork.Load()
}

// expectsSteps reports whether the job is a replay that must not start from the beginning.
func (s *Run) expectsSteps() bool {
	p := s.options.Replay
	return p.Count > 0 && p.HadSteps && !p.Forced
}

func (s *Run) refuseWithoutSteps() error {
	s.hasWork.Store(true) // so that the next replay is refused too
	return errStepsGone
}

func (s *Run) isCorrected(rows []durable.Row) bool {
	return durable.IsCorrected(rows, func() int64 { return job.Digest(s.options.Message) })
}

// checkCorrected refuses a job that would get the outcomes of another job's steps. Running them again could repeat a charge.
func (s *Run) checkCorrected(rows []durable.Row) error {
	if !s.options.Replay.Forced && s.isCorrected(rows) && slices.ContainsFunc(rows, durable.Row.IsWork) {
		return errOtherArguments
	}
	return nil
}

func isCorrectionRow(r durable.Row) bool { return r.Kind == durable.KindCorrected }

// loadPlain is like loadDurable for a job that is not durable.
func (s *Run) loadPlain(rows []durable.Row) error {
	i := slices.IndexFunc(rows, isCorrectionRow)
	if err := s.checkCorrected(rows); err != nil || i < 0 {
		return err
	}
	return s.whileClaimed(func() error { return s.store.DeleteRows(s.job, s.claim, rows[i:i+1]) })
}

// chooseRound finds the job's round and its arguments. It adds the row of a new round. corrected says
// that the steps of the latest round may be those of another job.
func (s *Run) chooseRound(rows []durable.Row) (_ []durable.Row, corrected bool, err error) {
	n, round := latestRound(rows)
	d := durable.Delivery{
		Hash: s.hashOfArguments(nil), HasRound: n > 0 && s.options.Replay.Round == n,
		Corrected: s.isCorrected(rows), Edited: s.options.Replay.Edited,
	}
	d.RepeatsRound = round.Arguments != nil && d.Hash == s.hashOfArguments(round.Arguments)
	choice := round.Choose(d)
	corrected = d.Corrected && !d.HasRound && choice != durable.UseRound
	if corrected && n > 0 && s.expectsSteps() { // a corrected job has deleted the steps of this dead letter
		return nil, false, s.refuseWithoutSteps()
	}
	s.round = n
	s.firstHash = cmp.Or(round.First, round.Replaces)
	switch choice {
	case durable.UseMessage:
	case durable.UseRound:
		s.arguments = round.Arguments
	case durable.StaleEdit:
		s.arguments = round.Arguments
		s.hasWork.Store(true)
		err = errStaleEdit
	case durable.BeginRound:
		s.round++
		s.firstHash = ""
		row := durable.Row{Kind: durable.KindRound, Name: strconv.Itoa(s.round), Value: appendJSON(nil, durable.Round{Taken: durable.TakenIDs(rows)})}
		rows = append(rows, row)
		_, err = s.put(row)
	}
	if round.Arguments != nil {
		s.restarted.Store(&Restart{s.round, s.arguments})
	}
	return rows, corrected, err
}

func latestRound(rows []durable.Row) (latest int, round durable.Round) {
	for _, r := range rows {
		if r.Kind != durable.KindRound {
			continue
		}
		var next durable.Round
		if n, err := strconv.Atoi(r.Name); err == nil && n >= latest && json.Unmarshal(r.Value, &next) == nil {
			latest = n
			round = next
		}
	}
	return latest, round
}

// hashOfArguments identifies arguments, whatever their task is called. nil stands for those in the job's message.
func (s *Run) hashOfArguments(a *durable.Arguments) string {
	m := s.options.Message
	if a != nil {
		m = &task.Message{Args: a.Args, Kwargs: a.Kwargs}
	}
	return durable.Hash(string(canonicalArguments(m)), 8)
}

func canonicalArguments(m *task.Message) []byte {
	return job.AppendArguments(nil, []byte(job.ArgumentsText(m)))
}

// checksumOfGather identifies the job's current arguments, and the tasks and arguments of the members.
func (s *Run) checksumOfGather(members []task.Job) int64 {
	var sum uint32
	for i := range members {
		m := &members[i]
		sum = crc32.Update(sum, crc32.IEEETable, append(canonicalArguments(&task.Message{Args: m.Args, Kwargs: m.Kwargs}), m.Name...))
	}
	return durable.GatherChecksum(crc32.ChecksumIEEE([]byte(s.hashOfArguments(s.arguments))), sum)
}
