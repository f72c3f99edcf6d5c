package web

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// jobRecord is a record without the parts that the visitor may not see.
type jobRecord struct {
	jobstore.Record
	Now  time.Time
	kind jobrecord.WaitingKind
	wait string // see jobrecord.Listed
}

func visibleRecord(f *frame, r jobstore.Record) jobRecord {
	if !f.Bodies {
		r.Args = ""
		r.Result = nil
		r.Steps = slices.Clone(r.Steps)
		for i := range r.Steps {
			r.Steps[i].Value = nil
		}
		r.Failures = slices.Clone(r.Failures)
		for i := range r.Failures {
			r.Failures[i].Kind = ""
			r.Failures[i].Message = ""
			r.Failures[i].Traceback = ""
		}
		if r.Error != nil {
			r.Error = &jobstore.Failure{Reason: r.Error.Reason}
		}
	}
	return jobRecord{Record: r, Now: f.Now}
}

// Tone returns the CSS class for the job's state.
func (r jobRecord) Tone() string { return tab{r.State, r.kind}.tone() }

// Word returns the job's state for display.
func (r jobRecord) Word() string {
	if r.CancelRequested && !r.State.Final() {
		return "Cancelling"
	}
	return display.Capital(tab{r.State, r.kind}.name())
}

// SuspendedFor says what a suspended job in a list waits for, or returns "".
func (r jobRecord) SuspendedFor() string {
	switch kind := jobstore.StepKind(r.wait); {
	case r.kind != jobrecord.WaitingSuspended:
	case kind == jobstore.StepSignal:
		return "waits for a signal"
	case kind == jobstore.StepGather:
		return "waits for its jobs"
	case r.Error != nil:
		return "retries a step"
	case kind == jobstore.StepSleep:
		return "sleeps"
	}
	return ""
}

// NotStarted reports whether the job has been sent, and waits for its first attempt.
func (r jobRecord) NotStarted() bool {
	return r.State == jobstore.Waiting && r.Task != "" && r.Started.IsZero() && r.Error == nil
}

// Snoozed reports whether the job waits because its task has asked to run later. Its error then says why.
func (r jobRecord) Snoozed() bool { return r.kind == jobrecord.WaitingScheduled && r.Error != nil }

// LimitText names the limit for which the job waits in the job store, or returns "".
func (r jobRecord) LimitText() string {
	for _, w := range r.WaitsFor {
		if w.Kind == jobrecord.KindLimit {
			return control.LimitText(w.Name)
		}
	}
	return ""
}

// ErrorKind returns the kind of the job's error, or "" if it has none that says more than "error".
func (r jobRecord) ErrorKind() string {
	if r.Error == nil || r.Error.Kind == "error" {
		return ""
	}
	return r.Error.Kind
}

// Duration returns how long the latest attempt has run, or "" if the record does not tell. The last
// change of a job that waits, was cancelled or has expired may be long after that attempt.
func (r jobRecord) Duration() string {
	switch {
	case r.Started.IsZero():
		return ""
	case r.State == jobstore.Running:
		return display.Brief(r.Now.Sub(r.Started))
	case r.State == jobstore.Done, r.State == jobstore.Failed:
		return display.Precise(r.Updated.Sub(r.Started))
	case r.State == jobstore.Waiting && len(r.Failures) > 0 && r.Failures[len(r.Failures)-1].Attempt == r.Attempt && r.Error != nil:
		return r.Took(r.Failures[len(r.Failures)-1])
	}
	return ""
}

// Traceback returns the traceback of the job's latest attempt, if that has failed and the record has it.
func (r jobRecord) Traceback() string {
	if n := len(r.Failures); n > 0 && r.Error != nil && r.Failures[n-1].Attempt == r.Attempt && r.Failures[n-1].Kind == r.Error.Kind {
		return r.Failures[n-1].Traceback
	}
	return ""
}

// Took returns how long a failed attempt has run, or "" if that is unknown.
func (jobRecord) Took(f jobstore.FailedAttempt) string {
	if f.Seconds == 0 {
		return ""
	}
	return display.Precise(time.Duration(f.Seconds * float64(time.Second)).Round(time.Millisecond))
}

// argument is one argument of a job as JSON.
type argument struct {
	Name, Value string
	Named       bool
}

// arguments returns the job's arguments in their order. If the store has cut their text off, the only
// element is that text.
func (r jobRecord) arguments() []argument {
	all, whole := parseArguments(r.Args)
	if !whole && r.Args != "" {
		return []argument{{Value: strings.TrimPrefix(r.Args, `{"args":[`)}}
	}
	return all
}

// parseArguments reads the result of job.ArgumentsText. whole is false for a part of it, and for any other text.
func parseArguments(text string) (all []argument, whole bool) {
	var parsed struct {
		Args   []json.RawMessage
		Kwargs json.RawMessage
	}
	if !strings.HasPrefix(text, `{"args":`) || json.Unmarshal([]byte(text), &parsed) != nil {
		return nil, false
	}
	for _, value := range parsed.Args {
		all = append(all, argument{Value: string(value)})
	}
	named := json.NewDecoder(bytes.NewReader(parsed.Kwargs))
	for start, _ := named.Token(); start == json.Delim('{') && named.More(); {
		var value json.RawMessage
		name, _ := named.Token() // the text is valid JSON, so neither call fails
		_ = named.Decode(&value)
		all = append(all, argument{fmt.Sprint(name), string(value), true})
	}
	return all, true
}

// Truncated reports whether the record has only the start of the arguments.
func (r jobRecord) Truncated() bool { return strings.HasSuffix(r.Args, "…") }

// ArgumentLine returns the arguments on one line, as in a call: "tea", count=2.
func (r jobRecord) ArgumentLine() string {
	return clip.Text(r.joinArguments(", ", func(value string) string { return value }), 300)
}

// Arguments returns the arguments indented, each beginning on a new line.
func (r jobRecord) Arguments() string { return r.joinArguments(",\n", indented) }

func (r jobRecord) joinArguments(separator string, format func(string) string) string {
	var parts []string
	for _, a := range r.arguments() {
		if a.Named {
			a.Name += "="
		}
		parts = append(parts, a.Name+unescaped(format(a.Value)))
	}
	return strings.Join(parts, separator)
}

// ResultText returns the job's result for display.
func (r jobRecord) ResultText() string {
	return unescaped(indented(clip.Text(string(r.Result), keptBody)))
}

var jsonEscapes = regexp.MustCompile(`\\\\|(\\u[0-9a-fA-F]{4})+`)

// unescaped replaces the \u escapes in JSON with their characters, if those are visible. Python escapes
// all characters outside ASCII, and Go escapes <, > and &.
func unescaped(text string) string {
	return jsonEscapes.ReplaceAllStringFunc(text, func(escapes string) string {
		var plain string
		_ = json.Unmarshal([]byte(`"`+escapes+`"`), &plain) // the pattern matches only valid escapes
		if strings.ContainsFunc(plain, func(c rune) bool { return !unicode.IsPrint(c) || strings.ContainsRune("\"\\\uFFFD", c) }) {
			return escapes
		}
		return plain
	})
}
