package job

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/task/codec"
)

const (
	// ContentType is that of a body in our own format whose message has needs.
	ContentType = codec.ContentTypeNeeds
	// HeaderNeeds has the words, with spaces between them, for what whoever runs the message
	// must know.
	HeaderNeeds = codec.HeaderNeeds
	// HeaderExpires is the time from which on the message is not begun any more: RFC 3339.
	HeaderExpires = "x-magne-expires"
	// HeaderParent is the id of the task that has sent the message, or of the step before it.
	HeaderParent = "x-magne-parent"
	// HeaderDepth counts the tasks that led to a job: 1 if its parent was sent from outside. It
	// keeps a job that a task sends under its own id from being taken for a duplicate of that task.
	HeaderDepth = "x-magne-depth"
	// AppID is the app-id of the messages that the clients and commands of magne-actors send.
	AppID = "magne-actors"
)

// Needs returns the words of HeaderNeeds that this release does not know.
func Needs(headers map[string]any) ([]string, error) {
	text, err := textOf(headers, HeaderNeeds)
	return slices.DeleteFunc(strings.Fields(text), func(word string) bool { return word == codec.NeedsThen }), err
}

// Expires returns the time of HeaderExpires, or the zero time.
func Expires(headers map[string]any) (at time.Time, err error) {
	text, err := textOf(headers, HeaderExpires)
	if err != nil || text == "" {
		return at, err
	}
	if at, err = time.Parse(time.RFC3339, text); err != nil {
		return at, fmt.Errorf("the header %s: want a time as 2006-01-02T15:04:05Z, got %.40q", HeaderExpires, text)
	}
	return at, nil
}

func textOf(headers map[string]any, name string) (string, error) {
	v, ok := headers[name]
	if !ok || v == nil {
		return "", nil
	}
	text, ok := v.(string)
	if !ok {
		return "", fmt.Errorf("the header %s: want a string, got %T", name, v)
	}
	return text, nil
}
