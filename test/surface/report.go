package main

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// report describes answers, each below a line with the question.
type report struct {
	text strings.Builder
	when string            // is added to the questions, so that none is there twice
	told map[string]string // which question had these fields first
}

const sameAs = "as "

// add describes an answer: its status, and the fields that it has. Where another one had
// the same fields, it says so.
func (r *report) add(question, status, answer string) error {
	question += r.when
	fields := ""
	switch {
	case strings.HasPrefix(answer, "# HELP"):
		fields = series(answer)
	case answer != "":
		var v any
		if err := json.Unmarshal([]byte(answer), &v); err != nil {
			return fmt.Errorf("%s: %w\n%s", question, err, answer)
		}
		s := shape{}
		s.add("", v)
		fields = s.String()
	}
	if r.told == nil {
		r.told = map[string]string{}
	}
	if first, ok := r.told[fields]; ok && fields != "" {
		fields = sameAs + first + "\n"
	} else {
		r.told[fields] = question
	}
	fmt.Fprintf(&r.text, "## %s\n%s\n%s\n", question, status, fields)
	return nil
}

var (
	sample = regexp.MustCompile(`(?m)^(magne_\w+)(?:\{(.*)\})? `)
	label  = regexp.MustCompile(`(\w+)="`)
)

// series are the names and labels of the metrics in an answer.
func series(text string) string {
	var names []string
	for _, m := range sample.FindAllStringSubmatch(text, -1) {
		var labels []string
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			labels = append(labels, l[1])
		}
		names = append(names, m[1]+"{"+strings.Join(labels, ",")+"}")
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), "\n") + "\n"
}

// answerFacts are the fields below each question.
func answerFacts(text string) (facts []fact) {
	question := ""
	byQuestion := map[string][]fact{}
	for i, line := range strings.Split(text, "\n") {
		if name, ok := strings.CutPrefix(line, "## "); ok {
			question = name
			continue
		}
		if first, ok := strings.CutPrefix(line, sameAs); ok {
			for _, f := range byQuestion[first] {
				facts = append(facts, fact{name: question + " " + f.name, typ: f.typ, line: i + 1})
			}
			continue
		}
		if line == "" {
			continue
		}
		name, typ, _ := strings.Cut(line, ": ")
		facts = append(facts, fact{name: question + " " + name, typ: typ, line: i + 1})
		if !strings.HasSuffix(name, "status") {
			byQuestion[question] = append(byQuestion[question], fact{name: name, typ: typ})
		}
	}
	return facts
}
