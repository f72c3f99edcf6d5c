package messages

import (
	"errors"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

func TestWhichDeadLettersAReplayLeaves(t *testing.T) {
	for name, c := range map[string]struct {
		replayCase
		want error
	}{
		"the job's own":                 {replayCase{relation: jobrecord.OwnJob, overrides: true, refers: true}, nil},
		"an edited one":                 {replayCase{relation: jobrecord.EditedJob, refers: true}, nil},
		"one whose record has expired":  {replayCase{relation: jobrecord.NoRecord, overrides: true, refers: true}, nil},
		"one without records":           {replayCase{state: jobrecord.StateDuplicate}, nil},
		"another job, by id":            {replayCase{relation: jobrecord.OtherJob, overrides: true}, errOtherJob},
		"another job, in bulk":          {replayCase{relation: jobrecord.OtherJob, refers: true}, errOtherJob},
		"another job, forced":           {replayCase{relation: jobrecord.OtherJob, overrides: true, forced: true, refers: true}, nil},
		"possibly edited, in bulk":      {replayCase{relation: jobrecord.OtherJob}, nil},
		"a replaced job, forced":        {replayCase{relation: jobrecord.OtherJob, state: jobrecord.StateReused, overrides: true, forced: true}, errReplaced},
		"a job that has succeeded":      {replayCase{relation: jobrecord.OwnJob, state: jobrecord.StateDuplicate, overrides: true, forced: true}, errDuplicate},
		"a cancelled job, in bulk":      {replayCase{relation: jobrecord.OwnJob, state: jobrecord.StateCancelled}, errCancelled},
		"an unchecked failure":          {replayCase{relation: unchecked, reason: "max_attempts"}, nil},
		"an unchecked reused id":        {replayCase{relation: unchecked, reason: jobrecord.StateReused}, errUnchecked},
		"an unchecked reused id, force": {replayCase{relation: unchecked, reason: jobrecord.StateReused, overrides: true, forced: true}, nil},
	} {
		if got := c.obstacle(); !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
