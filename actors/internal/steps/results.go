package steps

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/task"
)

// Results returns the results of the job for which m is the failure hook. queue is that of both jobs.
// records is nil if their pool keeps none.
func Results(ctx context.Context, records Store, m *task.Message, queue string) (json.RawMessage, error) {
	if !strings.HasSuffix(m.Name, task.FailureHookSuffix) {
		return nil, task.StepError(errors.New("only a failure hook can read the results of a job's steps"))
	}
	results := map[string]json.RawMessage{}
	err := untilAnswered(ctx, func() (err error) {
		ended := true
		if records != nil {
			results, ended, err = records.Results(ctx, task.FailureOf(m).JobID, queue, m.Headers[jobrecord.HeaderFailedRevision], m.ID)
		}
		if err == nil && !ended {
			return errOutcomePending
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(results, func(name string, _ json.RawMessage) bool { return durable.IsStoppedStep(name) })
	return json.Marshal(results)
}
