package codec

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/rawjson"
	"github.com/magne-actors/magne-actors/task"
)

// A release without support for chains would run the first step and drop the rest. A chain therefore
// lists the features it needs in a header, and uses a content type that such a release rejects.
const (
	// HeaderNeeds lists, separated by spaces, the features that a consumer must support to run the
	// message.
	HeaderNeeds = "x-magne-needs"
	// ContentTypeNeeds is the content type of a JSON-format message that has HeaderNeeds.
	ContentTypeNeeds = "application/vnd.magne.job"
	// NeedsThen is the feature name for chains, and also the body key that holds the later steps.
	// Without the feature in HeaderNeeds the key is ignored, since a publisher may use it for
	// something else.
	NeedsThen = "then"
	// NeedsSteps is the feature name for a job that has durable steps, or that another job gathers.
	NeedsSteps = "steps"
)

func isChain(r *task.Raw) bool {
	needs, ok := r.Headers[HeaderNeeds].(string)
	return ok && slices.Contains(strings.Fields(needs), NeedsThen)
}

// setSteps decodes and validates all steps up front, so that a chain with an invalid step never
// starts.
func setSteps(m *task.Message, array []byte) error {
	var err error
	if m.Then, err = decodeSteps(array); err == nil {
		err = checkSteps(m.Then)
	}
	if err != nil {
		return fmt.Errorf(": %w", err)
	}
	return nil
}

// decodeSteps refuses too many steps before they are decoded, because a decoded step takes some
// hundred times the memory of an empty one in the body.
func decodeSteps(array []byte) ([]task.Job, error) {
	n := rawjson.Count(array)
	if n >= task.MaxSteps {
		return nil, fmt.Errorf("a chain of %d steps, want at most %d", n+1, task.MaxSteps)
	}
	steps := make([]task.Job, n)
	for i, step := range rawjson.AppendElements(make([]json.RawMessage, 0, 4), array) {
		if decodeSimpleStep(step, &steps[i]) {
			continue
		}
		if hasSteps(step) {
			return nil, fmt.Errorf("step %d has steps of its own: list them after it", i+2)
		}
		if err := steps[i].UnmarshalJSON(step); err != nil {
			return nil, err
		}
	}
	return steps, nil
}

// decodeSimpleStep decodes a step that has only the most common keys, and reports false for any other
// step. With encoding/json alone, BenchmarkDecodeChain takes three times as long.
func decodeSimpleStep(step []byte, j *task.Job) bool {
	if step[0] != '{' {
		return false
	}
	c := rawjson.NewCursor(step)
	for key, value, ok := c.Next(); ok; key, value, ok = c.Next() {
		switch isText := value[0] == '"'; {
		case string(key) == `"task"` && isText:
			j.Name = rawjson.Text(value)
		case string(key) == `"queue"` && isText:
			j.Queue = rawjson.Text(value)
		case string(key) == `"id"` && isText:
			j.ID = rawjson.Text(value)
		case string(key) == `"into"` && isText:
			j.Into = task.Into(rawjson.Text(value))
		case string(key) == `"args"` && value[0] == '[':
			j.Args = value
		case string(key) == `"kwargs"` && value[0] == '{':
			j.Kwargs = value
		default:
			return false
		}
	}
	return true
}

// hasSteps reports whether a step lists steps of its own.
func hasSteps(step []byte) bool {
	if step[0] != '{' {
		return false
	}
	c := rawjson.NewCursor(step)
	for key, value, ok := c.Next(); ok; key, value, ok = c.Next() {
		if value[0] == '[' && strings.EqualFold(rawjson.Text(key), NeedsThen) && rawjson.Count(value) > 0 {
			return true
		}
	}
	return false
}

func checkSteps(steps []task.Job) error {
	for i := range steps {
		s := &steps[i]
		if err := checkMessage(&task.Message{Name: s.Name, ID: s.ID, Args: s.Args, Kwargs: s.Kwargs, Headers: s.Headers}); err != nil {
			return fmt.Errorf("step %d: %w", i+2, err)
		}
	}
	return task.CheckSteps(steps)
}

// addSteps appends the later steps of a chain to the encoded message r.
func addSteps(r *task.Raw, steps []task.Job) error {
	if err := checkSteps(steps); err != nil {
		return err
	}
	r.Body = append(r.Body[:len(r.Body)-1], `,"then":`...)
	for i := range steps {
		step, err := steps[i].MarshalJSON()
		if err != nil {
			return fmt.Errorf("step %d: %w", i+2, err)
		}
		r.Body = append(append(r.Body, "[,"[min(i, 1)]), step...)
	}
	r.Body = append(r.Body, "]}"...)
	r.ContentType = ContentTypeNeeds
	r.Headers = map[string]any{HeaderNeeds: NeedsThen}
	return rawjson.Check(r.Body, '{', MaxDepth)
}

// knowsNeeds reports whether a value of HeaderNeeds is one that a step of a chain has. The word "durable"
// occurs only in stored messages.
func knowsNeeds(needs any) bool {
	return needs == NeedsThen || needs == NeedsThen+" "+NeedsSteps || needs == NeedsThen+" "+NeedsSteps+" durable"
}
