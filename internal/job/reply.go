package job

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// The final states of a job, as reported in a Reply.
const (
	Done      = "done"
	Failed    = "failed"    // the message became a dead letter
	Cancelled = "cancelled" // cancelled by an operator or the application; the message became a dead letter
	Expired   = "expired"   // the job expired before it started
)

// KindResult is the error kind for a task that succeeded but whose result could not be sent.
const KindResult = "result"

// Reply is the body of the message that reports a job's outcome to its caller.
type Reply struct {
	ID     string          `json:"id"` // message id of the job
	State  string          `json:"state"`
	Result json.RawMessage `json:"result,omitempty"`
	Error  *Failure        `json:"error,omitempty"`
}

// Failure explains why a Reply has no result.
type Failure struct {
	Kind    string `json:"kind"` // error kind, as used in retry_on
	Message string `json:"message"`
	Reason  string `json:"reason,omitempty"` // dead-letter reason
}

// Append appends the reply as JSON to b. The result must be valid JSON. It can be large, so it is
// copied without being parsed again.
func (a *Reply) Append(b []byte) ([]byte, error) {
	head, err := json.Marshal(&Reply{ID: a.ID, State: a.State, Error: a.Error})
	if err != nil || len(a.Result) == 0 {
		return append(b, head...), err
	}
	b = append(append(b, head[:len(head)-1]...), `,"result":`...)
	return append(append(b, a.Result...), '}'), nil
}

// ReadReply decodes the body of a reply message.
func ReadReply(body []byte) (*Reply, error) {
	a := new(Reply)
	if err := json.Unmarshal(body, a); err != nil {
		return nil, fmt.Errorf("cannot decode the reply: %w", err)
	}
	if a.State == "" {
		return nil, errors.New("the reply has no state")
	}
	return a, nil
}

// Result converts a task's raw result to JSON, and fails if it exceeds limit bytes. Text that is not
// valid JSON becomes a JSON string, without the trailing newline that shell commands print.
func Result(raw []byte, limit int) (json.RawMessage, error) {
	if len(raw) > limit {
		return nil, fmt.Errorf("the result has %d bytes, the pool's max_body is %d: "+
			"raise that limit, or save the data elsewhere and return a reference", len(raw), limit)
	}
	switch {
	case len(raw) == 0:
		return nil, nil
	case !utf8.Valid(raw):
		return nil, errors.New("the result is not UTF-8")
	case json.Valid(raw):
		return raw, nil
	}
	return json.Marshal(strings.TrimSuffix(string(raw), "\n"))
}

// Marshal is like json.Marshal for a value that contains results. It does not escape <, > and &, which would make a
// result with HTML up to six times as large as the one that has passed the size limit.
func Marshal(v any) (json.RawMessage, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSpace(b.Bytes()), err
}
