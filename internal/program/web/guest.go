package web

import (
	"html/template"
	"slices"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

// This file hides error texts from a guest, because they often quote URLs, tokens and customers' data.
// A template passes such a text through the function errorText, or tests showsErrors.

// hidden replaces an error text.
const hidden = "(hidden)"

// forGuests returns a copy of the templates that shows no error texts. t must not have been executed.
func forGuests(t *template.Template) *template.Template {
	return template.Must(t.Clone()).Funcs(template.FuncMap{
		"showsErrors": func() bool { return false },
		"errorText":   func(string) string { return hidden },
	})
}

// withoutErrors returns w without the sentences that can quote the error of a broker or a database.
func withoutErrors(w control.Work) control.Work {
	if len(w.Troubles) > 0 {
		w.Troubles = []string{"this instance has a problem, which `magne-actors status` describes"}
	}
	w.Pools = slices.Clone(w.Pools)
	for i := range w.Pools {
		if p := &w.Pools[i]; p.Condition == control.Stuck && (p.StopsAt == control.AtBroker || p.StopsAt == control.AtQueue) {
			p.Sentence = "It receives no jobs from the broker."
		}
	}
	return w
}

// errorText returns the text of an error, if the visitor may see it.
func (f *frame) errorText(text string) string {
	if !f.showsErrors {
		return hidden
	}
	return text
}
