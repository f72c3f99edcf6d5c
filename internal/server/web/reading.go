package web

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/admin/messages"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

const (
	// keptFor is how long a reading stays in memory.
	keptFor = 30 * time.Minute
	// goodFor is how long a reading does for the next one who opens its view.
	goodFor = 10 * time.Second
)

// reading is what was seen when somebody had messages read. Views show it as often as they
// like; nobody changes it.
type reading struct {
	messages.Coverage
	At       time.Time // zero: there is none
	Total    int64
	Failures []string
}

// due reports whether the view is being opened, and so the browser should ask for a new reading.
// To go from one letter or page to the next is no opening.
func (g *reading) due(r *http.Request, now time.Time) bool {
	q := r.URL.Query()
	return g.At.IsZero() || now.Sub(g.At) > goodFor && !q.Has("group") && !q.Has("from") && !q.Has("letter")
}

// plainBody is the body of a message as text, unpacked.
func plainBody(d *broker.Delivery) []byte {
	body, err := codec.Plain(&task.Raw{ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, Body: d.Body})
	if err != nil {
		body = d.Body
	}
	if !utf8.Valid(body) {
		return fmt.Appendf(nil, "(%d bytes of binary data)", len(d.Body))
	}
	return body
}

// indented is JSON for people, and anything else as it is.
func indented(body string) string {
	const mostBrackets = 1000 // the blanks grow with the square of the depth
	var b bytes.Buffer
	text := []byte(body)
	if bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) > mostBrackets || json.Indent(&b, text, "", "  ") != nil {
		return body
	}
	return b.String()
}

// preview is the beginning of a task's arguments, or of its body if that names none.
func preview(d *broker.Delivery) string {
	body := plainBody(d)
	var known struct{ Args json.RawMessage }
	if json.Unmarshal(body, &known) == nil && bytes.HasPrefix(known.Args, []byte("[")) {
		body = known.Args[1 : len(known.Args)-1]
	}
	return clip(120, string(body))
}
