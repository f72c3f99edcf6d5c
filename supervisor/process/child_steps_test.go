package process

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
)

// durableRun answers every send with sendErr, and records whether a request has reached it.
type durableRun struct {
	sendErr   error
	requested bool
}

func (r *durableRun) Send(task.Job) (string, error) { return "child", r.sendErr }

func (r *durableRun) RunStep(taskcontext.StepRequest) (json.RawMessage, error) {
	r.requested = true
	return nil, nil
}

func TestOnlyARestartIsRefusedAfterAChildJobWasRefused(t *testing.T) {
	for name, tc := range map[string]struct {
		op      taskcontext.StepOp
		sendErr error
		refused bool
	}{
		"restart":                     {durable.OpRestart, nil, false},
		"restart after a refused job": {durable.OpRestart, durable.ErrTooManyChildren, true},
		"sleep after a refused job":   {taskcontext.StepSleep, durable.ErrTooManyChildren, false},
		"suspend after a refused job": {durable.OpSuspend, durable.ErrTooManyChildren, false},
	} {
		t.Run(name, func(t *testing.T) {
			run := &durableRun{sendErr: tc.sendErr}
			ctx := context.WithValue(t.Context(), taskcontext.SendKey{}, run)
			parent := &call{ctx: context.WithValue(ctx, taskcontext.StepsKey{}, run), frameID: 1}
			c := &child{opts: &Options{}, redact: &redactor{}, responses: make(chan *mwp.Frame)}
			c.tasks.add(parent)
			c.takeJob(&mwp.Frame{ID: 1, Body: []byte(`{"task":"child"}`)})
			c.request(effRequest{frame: &mwp.Frame{ID: 1, Kind: string(tc.op)}, call: parent})
			response := <-c.responses
			_, err := response.StepResult()
			if run.requested == tc.refused || (task.OutcomeOf(err).Kind == task.KindDiscard) != tc.refused {
				t.Fatalf("got requested %v and the error %v, want refused %v", run.requested, err, tc.refused)
			}
			if got := response.Message; tc.refused && (!strings.Contains(got, tc.sendErr.Error()) || strings.Contains(got, "succeeded")) {
				t.Errorf("got %q, want the error of the send and no claim of success", got)
			}
		})
	}
}
