package durable

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
)

// testCase is an entry of sdk/testdata/durable.json, and the argument of the interpreters.
type testCase struct {
	Name     string             `json:"name"`
	Ops      []op               `json:"ops"`
	Changed  []op               `json:"changed,omitempty"` // replaces Ops in the runs after the step "deploy"
	Signals  []signal           `json:"signals,omitempty"`
	Sends    int                `json:"sends,omitempty"`     // how often the job is sent with one id
	Unique   bool               `json:"unique,omitempty"`    // the jobs are instead delayed jobs of a unique task
	Ordered  bool               `json:"ordered,omitempty"`   // it needs an SDK that repeats the order of outcomes
	AnyOrder bool               `json:"any_order,omitempty"` // the effects are sorted before they are compared
	Want     *outcome           `json:"want,omitempty"`      // nil in a random case
	Differs  map[string]outcome `json:"differs,omitempty"`   // by "fake", by a style, or by both
	Log      string             `json:"log"`                 // the file to which the job's events are appended
}

// op is a step, sleep, wait, send, gather, loop, try, all, race, or one of these:
//
//   - listen waits for a signal in the background, or in a function that races against Body if there is one
//   - select races one wait for each of Names and then runs Body, N times
//   - deadline cancels Body after a sleep and then runs Catch, and timer does that after an ordinary timer
//
// Its token in the log is the path of the ids or names around it.
type op struct {
	Op       string   `json:"op"`
	Name     string   `json:"name,omitempty"`
	ID       string   `json:"id,omitempty"`
	Names    []string `json:"names,omitempty"`    // of signals
	MS       int      `json:"ms,omitempty"`       // a duration or a timeout
	N        int      `json:"n,omitempty"`        // rounds or members
	Until    string   `json:"until,omitempty"`    // a step lasts until this one has begun, a loop until listen has this signal
	Timeout  int      `json:"timeout,omitempty"`  // of a step, in milliseconds
	Hangs    int      `json:"hangs,omitempty"`    // how many attempts never end by themselves
	Raises   bool     `json:"raises,omitempty"`   // try raises the error again after Catch
	Fails    int      `json:"fails,omitempty"`    // how many attempts fail
	Limited  bool     `json:"limited,omitempty"`  // they fail with RateLimited
	Attempts int      `json:"attempts,omitempty"` // 0 means the default
	Slow     bool     `json:"slow,omitempty"`     // its backoff is above retry.hold
	Size     int      `json:"size,omitempty"`     // of the result
	Random   bool     `json:"random,omitempty"`   // the child job has a random argument
	Body     []op     `json:"body,omitempty"`
	Catch    []op     `json:"catch,omitempty"`
	Branches [][]op   `json:"branches,omitempty"`
}

// signal is sent before the job, unless it has a time, a step or a listen to wait for. Its value is its index.
type signal struct {
	Name     string `json:"name"`
	On       string `json:"on,omitempty"`
	MS       int    `json:"ms,omitempty"`
	Required bool   `json:"required,omitempty"` // the task must get it
}

type outcome struct {
	Effects  string `json:"effects,omitempty"`
	Children string `json:"children,omitempty"` // sorted
	Error    string `json:"error,omitempty"`    // a part of the message
	Runs     int    `json:"runs,omitempty"`     // 0 means any number
	Skip     bool   `json:"skip,omitempty"`
	Why      string `json:"why,omitempty"` // the reason for a difference
}

// result is what the last run of a job has seen.
type result struct {
	Trace []string       `json:"trace"` // the operations, in the order in which they ended
	Calls map[string]int `json:"calls"` // for each step, the length of Trace when the task called it
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func log(file string, words ...string) {
	f := must(os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600))
	defer f.Close()
	must(f.WriteString(strings.Join(words, " ") + "\n"))
}

func (c *testCase) text() string { return string(must(os.ReadFile(c.Log))) }

func (c *testCase) count(text string) int { return strings.Count(c.text(), text) }

// events returns the rest of each line of a kind.
func (c *testCase) events(kind string) (all []string) {
	for line := range strings.Lines(c.text()) {
		if first, rest, _ := strings.Cut(strings.TrimSpace(line), " "); first == kind {
			all = append(all, rest)
		}
	}
	return all
}

func (c *testCase) names(kind string, sorted bool) string {
	names := c.events(kind)
	for i, event := range names {
		names[i] = path.Base(strings.Fields(event)[0])
	}
	if sorted {
		slices.Sort(names)
	}
	return strings.Join(names, " ")
}

func (c *testCase) checkOutcome() error {
	got := outcome{Effects: c.names("effect", c.AnyOrder), Children: c.names("child", true), Error: strings.Join(c.events("error"), ""), Why: c.Want.Why}
	if c.Want.Runs > 0 {
		got.Runs = len(c.events("run"))
	}
	if c.Want.Error != "" && strings.Contains(got.Error, c.Want.Error) {
		got.Error = c.Want.Error
	}
	if got != *c.Want {
		return fmt.Errorf("got %+v, want %+v", got, *c.Want)
	}
	return nil
}

// checkHistory checks that the last run alone could have had all effects of the job. A step may have had its effect
// once more for each kill.
func (c *testCase) checkHistory(kills int) error {
	var last result
	if err := json.Unmarshal([]byte(strings.Join(c.events("result"), "")), &last); err != nil {
		return fmt.Errorf("the job has no result: %v", c.events("error"))
	}
	hasRace := strings.Contains(string(must(json.Marshal(c.Ops))), `"race"`) // its losers may continue
	effects := map[string]int{}
	seen := map[string]bool{}
	var handled []string
	for line := range strings.Lines(c.text()) {
		words := strings.Fields(line)
		if words[0] == "saw" {
			seen[words[1]] = true
		}
		if words[0] != "effect" {
			continue
		}
		token := words[1]
		effects[token]++
		n, called := last.Calls[token]
		switch {
		case !called:
			return fmt.Errorf("%s has run, and the last run has not called it", token)
		case seen[token], effects[token] > 1+kills:
			return fmt.Errorf("%s has run again without an interruption", token)
		case c.Ordered && !slices.Equal(words[2:], last.Trace[:n]):
			return fmt.Errorf("%s has followed %v, and in the last run %v", token, words[2:], last.Trace[:n])
		case !hasRace && slices.ContainsFunc(handled, func(try string) bool { return strings.HasPrefix(token, try+"?/") }):
			return fmt.Errorf("%s has run after the task has handled a failure around it", token)
		}
		if i := strings.LastIndex(token, "!/"); i >= 0 {
			handled = append(handled, token[:i])
		}
	}
	for i, s := range c.Signals {
		isTaken := slices.ContainsFunc(last.Trace, func(token string) bool { return strings.HasSuffix(token, fmt.Sprint("=", i)) })
		if s.Required && !isTaken {
			return fmt.Errorf("no wait has got the signal %d", i)
		}
	}
	return last.checkTrace(effects)
}

func (r result) checkTrace(effects map[string]int) error {
	taken := map[string]bool{}
	for _, token := range r.Trace {
		if _, isStep := r.Calls[token]; isStep && effects[token] == 0 {
			return fmt.Errorf("%s has a result, and has never run", token)
		}
		if _, value, isWait := strings.Cut(token, "="); isWait {
			if taken[value] {
				return fmt.Errorf("two waits have got the signal %s", value)
			}
			taken[value] = true
		}
	}
	return nil
}
