package task

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/magne-actors/magne-actors/internal/rawjson"
)

// MaxSteps is how many jobs a chain may have, the first one included.
const MaxSteps = 64

// Job is a message that is sent when a task has succeeded: one that the task gives to [Send], or
// a later step of a chain. Its JSON is in docs/reference/chains.md.
type Job struct {
	Queue    string            `json:"queue,omitempty"` // default: the parent task's queue
	Name     string            `json:"task"`
	ID       string            `json:"id,omitempty"` // default: derived from the parent task's id
	Args     json.RawMessage   `json:"args,omitempty"`
	Kwargs   json.RawMessage   `json:"kwargs,omitempty"`
	Headers  map[string]string `json:"headers,omitempty"`
	Delay    time.Duration     `json:"-"` // counted from Send, or from the end of the step before
	Expires  time.Time         `json:"expires,omitzero"`
	Priority uint8             `json:"priority,omitempty"`

	Into Into  `json:"into,omitempty"` // for a chain step: which argument receives the previous step's result
	Then []Job `json:"then,omitempty"` // for the first job of a chain: the later steps
}

// Into selects the argument of a chain step that receives the previous step's result: a position such
// as "0", an argument name, IntoArgs or IntoKwargs. If it is empty, the result is not passed on.
type Into string

const (
	IntoArgs   Into = "*"  // the result is an array, and its elements are the positional arguments
	IntoKwargs Into = "**" // the result is an object, and its members are the named arguments
)

// Position returns the index of the positional argument that i selects. ok is false if i is not a
// position.
func (i Into) Position() (index int, ok bool) {
	n, err := strconv.ParseUint(string(i), 10, 31)
	return int(n), err == nil
}

// Check validates the parts of j that do not depend on the queue's message format.
func (j *Job) Check() error {
	if j.Into != "" {
		return errors.New("the first job of a chain cannot take a result: there is no step before it")
	}
	return errors.Join(j.check(), CheckSteps(j.Then))
}

func (j *Job) check() error {
	switch {
	case j.Name == "":
		return errors.New("it names no task")
	case len(j.Queue) > math.MaxUint8:
		return fmt.Errorf("the name of its queue has %d bytes, want at most 255", len(j.Queue))
	case j.Delay < 0:
		return fmt.Errorf("a delay of %v is in the past", j.Delay)
	}
	if at, ok := j.Into.Position(); ok {
		var args []json.RawMessage
		if json.Unmarshal(j.Args, &args) != nil || at >= len(args) {
			return fmt.Errorf("the result should replace args[%d], which does not exist", at)
		}
	}
	return nil
}

// CheckSteps validates the steps of a chain after the first one.
//
// It is for internal use, and may change in any release.
func CheckSteps(steps []Job) error {
	if len(steps) >= MaxSteps {
		return fmt.Errorf("a chain of %d steps, want at most %d", len(steps)+1, MaxSteps)
	}
	for i := range steps {
		if len(steps[i].Then) > 0 {
			return fmt.Errorf("step %d has steps of its own: list them after it", i+2)
		}
		if err := steps[i].check(); err != nil {
			return fmt.Errorf("step %d: %w", i+2, err)
		}
	}
	return nil
}

// jobJSON is the JSON form of a Job, with the delay in seconds as in all SDKs.
type jobJSON struct {
	jobFields
	Delay float64 `json:"delay,omitempty"`
}

type jobFields Job

// MarshalJSON encodes j without escaping <, > and &, for workers that have no JSON parser.
func (j *Job) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(jobJSON{jobFields(*j), j.Delay.Seconds()})
	return bytes.TrimSpace(b.Bytes()), err
}

// UnmarshalJSON decodes j, treating null like an absent key. It accepts a number as the id, and [] as an
// empty object.
func (j *Job) UnmarshalJSON(text []byte) error {
	var read struct {
		jobFields
		Delay   float64         `json:"delay"`
		ID      rawjson.ID      `json:"id"`
		Headers rawjson.Strings `json:"headers"`
	}
	if err := json.Unmarshal(text, &read); err != nil {
		return err
	}
	if math.Abs(read.Delay) >= time.Duration(math.MaxInt64).Seconds() {
		return fmt.Errorf("a delay of %g seconds is out of range", read.Delay)
	}
	*j = Job(read.jobFields)
	j.ID = string(read.ID)
	j.Headers = read.Headers
	if rawjson.IsEmptyArray(j.Kwargs) {
		j.Kwargs = nil
	}
	j.Delay = time.Duration(math.Round(read.Delay * float64(time.Second)))
	for _, raw := range []*json.RawMessage{&j.Args, &j.Kwargs} {
		if string(*raw) == "null" {
			*raw = nil
		}
	}
	return nil
}
