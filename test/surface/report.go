package main

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// report builds json.txt, which lists the status and fields of each response under a heading with its
// request.
type report struct {
	text      strings.Builder
	when      string            // suffix that keeps headings unique when a request is repeated
	firstWith map[string]string // for each list of fields, the first request that returned it
}

const sameAs = "as "

// add records the status and fields of a response. If an earlier response had the same fields, it
// refers to that one instead of repeating them.
func (r *report) add(request, status, response string) error {
	request += r.when
	fields := ""
	switch {
	case strings.HasPrefix(response, "# HELP"):
		fields = series(response)
	case response != "":
		var v any
		if err := json.Unmarshal([]byte(response), &v); err != nil {
			return fmt.Errorf("%s: %w\n%s", request, err, response)
		}
		s := shape{}
		s.add("", v)
		fields = s.String()
	}
	if r.firstWith == nil {
		r.firstWith = map[string]string{}
	}
	if first, ok := r.firstWith[fields]; ok && fields != "" {
		fields = sameAs + first + "\n"
	} else {
		r.firstWith[fields] = request
	}
	fmt.Fprintf(&r.text, "## %s\n%s\n%s\n", request, status, fields)
	return nil
}

var (
	sample = regexp.MustCompile(`(?m)^(magne_\w+)(?:\{(.*)\})? `)
	label  = regexp.MustCompile(`(\w+)="`)
)

// series returns the metric names and label names in a /metrics response.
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

// responseFacts parses json.txt into one fact for each status and field of each response.
func responseFacts(text string) (facts []fact) {
	request := ""
	byRequest := map[string][]fact{}
	for i, line := range strings.Split(text, "\n") {
		if name, ok := strings.CutPrefix(line, "## "); ok {
			request = name
			continue
		}
		if first, ok := strings.CutPrefix(line, sameAs); ok {
			for _, f := range byRequest[first] {
				facts = append(facts, fact{name: request + " " + f.name, typ: f.typ, line: i + 1})
			}
			continue
		}
		if line == "" {
			continue
		}
		name, typ, _ := strings.Cut(line, ": ")
		facts = append(facts, fact{name: request + " " + name, typ: typ, line: i + 1})
		if !strings.HasSuffix(name, "status") {
			byRequest[request] = append(byRequest[request], fact{name: name, typ: typ})
		}
	}
	return facts
}
