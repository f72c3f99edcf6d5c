package actors

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

func TestJudgeOfLostWorkers(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: Pool{Retry: Retry{MaxAttempts: 2}, Process: &process.Options{MaxLost: 2}}}}
	p.processes.options.Store(p.Process)
	died := &process.LostError{Why: process.WhyExit}
	late := &process.LostError{Why: process.WhyTimeout}
	beside := &process.LostError{Why: process.WhyExit, Company: 3}
	for _, c := range []struct {
		name    string
		err     error
		cause   error
		headers map[string]any
		want    string
	}{
		{name: "first death", err: died, want: "retry attempt 1 lost 1 report free"},
		{name: "last death", err: died, headers: map[string]any{job.HeaderLost: int64(1)}, want: "dead worker_lost attempt 1 lost 2 report free"},
		{name: "death in the last attempt", err: died, headers: map[string]any{job.HeaderAttempt: int64(2)}, want: "retry attempt 2 lost 1 report free"},
		{name: "last death in company, where nobody is ever alone", err: beside, headers: map[string]any{job.HeaderLost: int64(1)}, want: "dead worker_lost attempt 1 lost 2 report free"},
		{name: "wrapped", err: fmt.Errorf("x: %w", died), want: "retry attempt 1 lost 1 report free"},
		{name: "neighbour", err: &process.LostError{Why: process.WhyNeighbour}, want: "retry attempt 1 lost 0 report free"},
		{name: "killed by an operator in the last attempt", err: &process.LostError{Why: process.WhyOperator}, headers: map[string]any{job.HeaderAttempt: int64(2)}, want: "retry attempt 2 lost 0 report free"},
		{name: "timeout", err: late, want: "retry attempt 1 lost 0 report"},
		{name: "last timeout", err: late, headers: map[string]any{job.HeaderAttempt: int64(2)}, want: "dead timeout attempt 2 lost 0 report"},
		{name: "killed at shutdown", err: died, cause: ErrShutdown, want: "requeue attempt 1 lost 0 report"},
		{name: "killed because it was cancelled", err: died, cause: ErrCancelled, want: "dead cancelled attempt 1 lost 0"},
		{name: "not started", err: process.ErrNotStarted, want: "again attempt 1 lost 0"},
		{name: "cannot be started", err: fmt.Errorf("x: %w", process.ErrCannotStart), want: "again attempt 1 lost 0 crash"},
		{name: "cannot be started at shutdown", err: process.ErrCannotStart, cause: ErrShutdown, want: "requeue attempt 1 lost 0"},
		{name: "not started at shutdown", err: process.ErrNotStarted, cause: ErrAborted, want: "requeue attempt 1 lost 0"},
	} {
		f := &run{message: &broker.Delivery{Properties: broker.Properties{Headers: c.headers}}}
		if got := words(p.dispositionFor(f, c.err, c.cause)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// With quarantine, a job becomes a dead letter only for a crash during which it ran alone.
func TestACrashWithSeveralRunningJobsMakesNoDeadLetter(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: Pool{Mode: Process, Retry: Retry{MaxAttempts: 2}, Process: &process.Options{MaxLost: 1, Concurrency: 8}}}}
	p.processes.options.Store(p.Process)
	for _, c := range []struct {
		name    string
		company int
		policy  Retry
		slots   int
		want    string
	}{
		{name: "in company", company: 7, want: "retry attempt 1 lost 1 report free"},
		{name: "alone", want: "dead worker_lost attempt 1 lost 1 report free"},
		{name: "in company, without quarantine", company: 7, slots: -1, want: "dead worker_lost attempt 1 lost 1 report free"},
		{name: "in company, to be run once at most", company: 7, policy: Retry{DiscardOn: []string{"worker_lost"}}, want: "dead worker_lost attempt 1 lost 1 report free"},
	} {
		p.Retry, p.Quarantine.Slots = c.policy, c.slots
		f := &run{message: &broker.Delivery{}}
		if got := words(p.dispositionFor(f, &process.LostError{Why: process.WhyExit, Company: c.company}, nil)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func words(v disposition) string {
	action := map[action]string{ackIt: "ack", requeueIt: "requeue", retryIt: "retry", deadLetterIt: "dead " + v.reason, reassignIt: "again"}[v.action]
	s := fmt.Sprintf("%s attempt %d lost %d", action, v.attempt, v.deaths)
	if v.crashReport != "" {
		s += " report"
	}
	if v.uncounted {
		s += " free"
	}
	if v.crash {
		s += " crash"
	}
	return s
}

func TestAWorkerCrashUsesUpNoAttempt(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: Pool{Queue: broker.Queue{Name: "q"}}}}
	d := &broker.Delivery{Properties: broker.Properties{Headers: map[string]any{job.HeaderAttempt: int64(3)}}}
	c := nextAttempt(d, p, &disposition{attempt: 3, deaths: 2, uncounted: true, crashReport: "died", err: errors.New("x")}, time.Now())
	if c.Headers[job.HeaderAttempt] != int64(3) || c.Headers[job.HeaderLost] != int64(2) || c.Headers[job.HeaderCrashReport] != "died" {
		t.Errorf("headers %v", c.Headers)
	}
}

// TestCrashReportFits: the header is bounded and says both what happened and how the
// log ended.
func TestCrashReportFits(t *testing.T) {
	e := &process.LostError{Why: process.WhyExit, Err: errors.New(strings.Repeat("long ", 1000))}
	for i := range 500 {
		e.Exit.Tail = append(e.Exit.Tail, osproc.Line{Text: fmt.Sprintf("line %d \xff %s", i, strings.Repeat("é", 20))})
	}
	for _, err := range []error{nil, errors.New("short"), e.Err} {
		e.Err = err
		s := crashReport(e)
		if len(s) > maxCrashReport || !utf8.ValidString(s) || !strings.HasPrefix(s, "the worker was lost (exit)") || !strings.Contains(s, "line 499") {
			t.Errorf("%d bytes: %.60q ... %q", len(s), s, s[max(0, len(s)-60):])
		}
	}
}

// After the last crash, and after a time limit, the worker gets the message once more to record the
// failure. If it crashes then too, the job becomes a dead letter.
func TestFrameworkWorkersAreToldOfCrashes(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: Pool{Mode: Process, Retry: Retry{MaxAttempts: 1}, Process: &process.Options{MaxLost: 2}}}}
	p.processes.options.Store(p.Process)
	p.policies.current.Store(new(policySet))
	for _, c := range []struct {
		why    string
		deaths int
		want   action
	}{
		{process.WhyExit, 0, retryIt},
		{process.WhyExit, 1, retryIt},
		{process.WhyExit, 2, deadLetterIt},
		{process.WhyTimeout, 0, retryIt},
		{process.WhyTimeout, 1, deadLetterIt},
	} {
		x := &run{message: &broker.Delivery{Properties: broker.Properties{Headers: map[string]any{job.HeaderLost: int64(c.deaths)}}}}
		x.task.Store(&task.Message{Published: &task.Raw{}})
		if v := p.dispositionFor(x, &process.LostError{Why: c.why}, nil); v.action != c.want || v.action == retryIt && v.deaths != c.deaths+1 {
			t.Errorf("%s after %d deaths: %+v", c.why, c.deaths, v)
		}
	}
}
