package job

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/task"
)

// Next is the job that follows m, which has steps and has succeeded with that result: the next
// step, with the others behind it. Queues and ids that the sender has left out are filled in for
// all steps at once, so that they come from the first one.
func Next(m *task.Message, result json.RawMessage) (task.Job, error) {
	steps := slices.Clone(m.Then)
	for i := range steps {
		steps[i].Queue = cmp.Or(steps[i].Queue, m.Queue)
		steps[i].ID = cmp.Or(steps[i].ID, task.StepID(m.ID, i+2))
	}
	next := steps[0]
	err := fill(&next, bytes.TrimSpace(result))
	next.Into, next.Then = "", steps[1:]
	return next, err
}

// fill puts a result among the arguments of a step that has passed task.CheckSteps.
func fill(j *task.Job, result json.RawMessage) (err error) {
	if len(result) == 0 || string(result) == "null" {
		result = nil
	}
	switch at, positional := j.Into.Position(); {
	case j.Into == "":
	case j.Into == task.IntoArgs:
		j.Args, err = whole(result, '[', "an array")
	case j.Into == task.IntoKwargs:
		j.Kwargs, err = whole(result, '{', "an object")
	case positional:
		j.Args, err = edit(j.Args, nil, func(args []json.RawMessage) { args[at] = result })
	default:
		type named = map[task.Into]json.RawMessage
		j.Kwargs, err = edit(j.Kwargs, named{}, func(kwargs named) { kwargs[j.Into] = result })
	}
	return err
}

func whole(result json.RawMessage, begins byte, want string) (json.RawMessage, error) {
	if result != nil && result[0] != begins {
		return nil, fmt.Errorf("its arguments are the result of the step before, which is not %s", want)
	}
	return result, nil
}

// edit reads text into v, and returns v as it is after the change.
func edit[T any](text json.RawMessage, v T, change func(T)) (json.RawMessage, error) {
	if len(text) > 0 {
		if err := json.Unmarshal(text, &v); err != nil {
			return nil, err
		}
	}
	change(v)
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSpace(b.Bytes()), err
}
