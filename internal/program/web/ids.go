package web

import (
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file shows the ids of jobs and passes them through forms. Any AMQP client can choose an id, so it
// may contain any bytes.

// visibleID returns an id for display. It is quoted and escaped if it could be mistaken for another id,
// because it has invisible characters or spaces that a browser does not show.
func visibleID(id string) string {
	id = clip.Text(id, jobstore.MaxID)
	if !utf8.ValidString(id) || id != strings.Join(strings.Fields(id), " ") {
		return strconv.Quote(id)
	}
	return display.Harmless(id)
}

// encodeField returns an id as the value of a hidden form field. A browser would otherwise change its
// line breaks, NUL characters and invalid UTF-8, and the action would apply to another job.
func encodeField(id string) string { return url.PathEscape(id) }

// decodeFields reverses encodeField for the fields that can hold an id or the name of a task.
func decodeFields(form url.Values) {
	for _, name := range []string{"job", "letter", "on", "task"} {
		for i, value := range form[name] {
			if id, err := url.PathUnescape(value); err == nil {
				form[name][i] = id
			}
		}
	}
}
