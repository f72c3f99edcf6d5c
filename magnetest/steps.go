package magnetest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/jsonloss"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
)

// Signal gives a signal to the handlers that run with r's Context. Call it first: task.WaitFor times out
// at once if there is no signal of its name. It panics if value cannot be encoded as JSON.
func (r *Recorder) Signal(name string, value any) {
	text, err := json.Marshal(value)
	if err == nil {
		err = jsonloss.CheckEncoded(value, text)
	}
	if err != nil {
		panic(fmt.Sprintf("magnetest: the signal %q: %v", name, err))
	}
	r.signals.LoadOrStore(name, json.RawMessage(text))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unread = append(r.unread, durable.Taken{Name: name, Value: text})
}

// Steps returns the steps that handlers have ended, in order, each as its kind and name: "step charge",
// "sleep cooling-off", "signal approved" or "gather labels". A step of a durable task that has
// failed for good is "failure ship".
func (r *Recorder) Steps() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]string{}, r.steps...)
}

// stepRunner runs the steps of one call of a handler without suspending it.
type stepRunner struct {
	ctx      context.Context
	recorder *Recorder
	used     sync.Map
}

// RunStep implements taskcontext.StepRunner.
func (s *stepRunner) RunStep(r taskcontext.StepRequest) (value json.RawMessage, err error) {
	step := string(r.Op) + " " + r.Name
	if r.Op == taskcontext.StepRecord || r.Op == taskcontext.StepFail {
		step = string(taskcontext.StepBegin) + " " + r.Name
	} else if err := jobstore.CheckStepName(r.Name); err != nil {
		return nil, task.StepError(err)
	} else if r.Timeout > delayqueue.MaxDelay {
		return nil, task.StepError(fmt.Errorf("%s %q: a job can wait for at most 366 days at a time", r.Op, r.Name))
	} else if _, twice := s.used.LoadOrStore(step, nil); twice {
		return nil, task.StepError(fmt.Errorf("%s %q: this run has already used that name", r.Op, r.Name))
	}
	switch r.Op {
	case taskcontext.StepBegin:
		return nil, nil
	case taskcontext.StepFail:
		s.used.Delete(step)
		return nil, nil
	case taskcontext.StepRecord:
		value = r.Value
	case taskcontext.StepSleep:
	case taskcontext.StepSignal:
		if signal, sent := s.recorder.signals.Load(r.Name); sent {
			value = signal.(json.RawMessage)
		} else {
			err = fmt.Errorf("signal %q: %w", r.Name, task.ErrWaitTimeout)
		}
	case taskcontext.StepGather:
		value, err = s.gather(r)
	}
	s.recorder.noteStep(step)
	return value, err
}

func (r *Recorder) noteStep(step string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steps = append(r.steps, step)
}

// gather records each member and runs its Stub.
func (s *stepRunner) gather(r taskcontext.StepRequest) (json.RawMessage, error) {
	var members []task.Job
	if err := json.Unmarshal(r.Value, &members); err != nil {
		return nil, err
	}
	parent := task.Current(s.ctx)
	records := make([]jobstore.Record, len(members))
	for i, j := range members {
		if j.ID != "" || len(j.Then) > 0 || i >= task.MaxMembers {
			return nil, task.StepError(fmt.Errorf("gather %q: it can have %d members, which are no chains and have no ids of their own", r.Name, task.MaxMembers))
		}
		j.ID = task.SentID(parent.ID+"/"+r.Name, i+1)
		result, err := s.recorder.Call(s.ctx, cmp.Or(j.Queue, parent.Queue), job.Message(&j))
		records[i] = jobstore.Record{ID: j.ID, State: jobstore.Done, Result: result}
		if failed, ok := errors.AsType[*publisher.TaskError](err); ok {
			records[i].State = jobstore.State(failed.State)
			records[i].Error = &jobstore.Failure{Kind: failed.Kind, Message: failed.Message}
		} else if err != nil {
			return nil, err
		}
	}
	return json.Marshal(records)
}
