package web

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/selection"
)

// This file connects a confirmation with its action. The form has a key for each job or message that it counts, and
// the action changes only those that still have one of these keys.

// maxRefreshedKeys is how many keys a form has in every refresh. page.js requests a larger selection when the user
// opens its confirmation, by adding the form's id to the address as the parameter "confirm".
const maxRefreshedKeys = 200

// withoutConfirm returns the query from which a view makes its links.
func withoutConfirm(q url.Values) string {
	q.Del("confirm")
	return q.Encode()
}

// hasKeys reports whether the form with this id includes its n keys.
func (f *frame) hasKeys(form string, n int64) bool {
	return n <= maxRefreshedKeys || f.confirming == form
}

// Keys returns the value of a form's field "keys". It is empty if page.js has to request it.
func (f *frame) Keys(form string, keys []selection.Key) string {
	if !f.hasKeys(form, int64(len(keys))) {
		return ""
	}
	return selection.Encode(keys...)
}

// confirmed returns what the user has confirmed.
func confirmed(r *http.Request) (*selection.Set, error) {
	shown, err := selection.Parse(r.PostFormValue("keys"))
	if err == nil && r.PostForm.Has("first") {
		shown.Limit(1)
	}
	return shown, err
}

// outcome describes what an action has done with a selection.
type outcome struct {
	verb     string // such as "Deleted"
	n        int    // how many it has changed
	selected int
	all      string   // the selection, as in "3 retries"
	changed  int      // how many it has left alone, because they were no longer as shown
	notes    []string // further sentences; empty ones are left out
}

// outcomeOf returns the outcome of an action that has changed n items after it has looked for all of shown.
func outcomeOf(verb string, n int, shown *selection.Set, noun string) outcome {
	return outcome{verb: verb, n: n, selected: shown.Size(), all: display.Quantity(shown.Size(), noun), changed: shown.Missing()}
}

// report returns the result of the action. It is an error if the action has failed or has changed nothing.
func (o outcome) report(err error) (string, error) {
	done := fmt.Sprintf("%s %s of %s", o.verb, display.Number(o.n), o.all)
	switch {
	case err != nil && o.n == 0:
		return "", err
	case err != nil:
		return "", fmt.Errorf("%s: %w", done, err)
	case o.n == o.selected:
		done = o.verb + " " + o.all
	}
	done += "."
	if o.changed > 0 {
		done += " " + display.Number(o.changed) + " had changed or gone in the meantime."
	}
	done = strings.Join(strings.Fields(done+" "+strings.Join(o.notes, " ")), " ")
	if o.n == 0 {
		return "", errors.New(done)
	}
	return done, nil
}
