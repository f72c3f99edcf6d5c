package lifecycle

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// TestKnownSequences has sequences that once ended wrongly, each with its exact outcome.
func TestKnownSequences(t *testing.T) {
	for name, c := range map[string]struct {
		steps []step // for the id a and the task ordinary, unless they name another task
		want  string // the job of each run, the dead letters, and the status
	}{
		"cancel, then replace": {
			[]step{{op: send, task: durable}, {after: 2, op: jobCancel}, {op: replace}},
			"[1 3] [1:cancelled] {done 3}",
		},
		"a bulk replay after a corrected job has succeeded": {
			[]step{{op: send, fails: 3}, {after: 12, op: send}, {after: 1, op: replayAll}},
			"[1 1 1 2] [1:max_attempts] {done 2}",
		},
		"a bulk replay after a corrected job has failed too": {
			[]step{{op: send, fails: 3}, {after: 12, op: send, fails: 3}, {after: 12, op: replayAll}},
			"[1 1 1 2 2 2 2] [1:max_attempts] {done 2}",
		},
		"a bulk replay while another job is suspended": {
			[]step{{op: send, task: durable}, {after: 1, op: send, task: durable}, {after: 1, op: replayAll}},
			"[1 1] [2:id_reused] {done 1}",
		},
		"a replay by id waits for the job in progress": {
			[]step{{op: send, task: durable}, {after: 1, op: send}, {after: 1, op: replayOne}},
			"[1 1 2] [] {done 2}",
		},
		"a second cancellation while a replay is queued": {
			[]step{
				{op: send, task: durable},
				{after: 1, op: jobCancel},
				{after: 1, op: drop},
				{op: send},
				{after: 1, op: pause},
				{op: replayOne},
				{after: 1, op: jobCancel},
			},
			"[1] [4:cancelled] {cancelled }",
		},
		"a retry from before a replay": {
			[]step{{op: send, fails: 100}, {after: 11, op: replayOne}, {op: jobCancel}, {after: 1, op: sendAgain}, {op: replayOne}},
			"{failed }",
		},
		"a replacement expires while it waits": {
			[]step{{op: send, task: durable}, {after: 1, op: replace, expires: 3}},
			"[1 1] [] {expired }",
		},
		"a replacement is deleted while it waits": {
			[]step{{op: send, task: durable}, {after: 1, op: replace, delay: anHour}, {op: delayedCancel}},
			"[1 1] [] {cancelled }",
		},
		"a replacement in another queue": {
			[]step{{op: replace, fails: 1}, {after: 1, op: replace, task: elsewhere}},
			"[1 1 2] [] {done 2}",
		},
		"a repeated send shares the failure": {
			[]step{{op: send, fails: 3}, {after: 1, op: sendAgain}},
			"[1 1 1] [1:max_attempts] {failed }",
		},
		"a send after the failure runs": {
			[]step{{op: send, fails: 3}, {after: 12, op: sendAgain}},
			"[1 1 1 1] [1:max_attempts] {done 1}",
		},
		"a purged retry ends": {
			[]step{{op: send, fails: 1}, {after: 1, op: pause}, {after: 5, op: purge}},
			"[1] [] {cancelled }",
		},
		"a purged id can be used again": {
			[]step{{op: send, fails: 1}, {after: 1, op: pause}, {after: 5, op: purge}, {op: send}},
			"[1 4] [] {done 4}",
		},
		"a send directly after a replacement has ended": {
			[]step{{op: replace}, {op: list}, {op: send}},
			"[1] [3:id_reused] {done 1}",
		},
		"a send corrects a replacement that has failed": {
			[]step{{op: replace, fails: 3}, {after: 12, op: send, fails: 1}},
			"[1 1 1 2 2] [1:max_attempts] {done 2}",
		},
		"a replaced job leaves no dead letter": {
			[]step{{op: send, delay: 6}, {op: replace}},
			"[2] [] {done 2}",
		},
		"the dead letter of a replaced job survives a replay": {
			[]step{{op: send, fails: 3}, {after: 12, op: replace}, {after: 1, op: replayOne}},
			"[1 1 1 2] [1:max_attempts] {done 2}",
		},
		"undo the cancellation of a delayed job": {
			[]step{{op: send, delay: anHour}, {op: cancelAll}, {op: replayOne}},
			"[1] [] {done 1}",
		},
		"undo the cancellation of a retry": {
			[]step{{op: send, task: longBackoff, fails: 1}, {after: 1, op: jobCancel}, {op: replayOne}},
			"[1 1] [] {done 1}",
		},
		"the id of a job that has expired in its queue can be used again": {
			[]step{{op: pause}, {op: send, expires: 3}, {after: 5, op: resume}, {after: 1, op: send}},
			"[4] [] {done 4}",
		},
		"a replay by id undoes the cancellation, and leaves the dead letter of another job": {
			[]step{{op: send, task: longBackoff, fails: 1}, {after: 1, op: send}, {after: 1, op: jobCancel}, {op: replayOne}},
			"[1 1] [2:id_reused] {done 1}",
		},
		"a bulk replay of a reused id after a replacement in another queue": {
			[]step{{op: send}, {after: 1, op: send}, {after: 5, op: replace, task: elsewhere}, {after: 5, op: replayAll}},
			"[1 3] [2:id_reused] {done 3}",
		},
		"reschedule a retry together with its replacement": {
			[]step{{op: send, task: longBackoff, fails: 1}, {after: 1, op: replace, delay: anHour}, {op: reschedule, delay: 2 * anHour}},
			"[1 1 2] [] {done 2}",
		},
		"a replacement waits for a copy in another queue": {
			[]step{{op: send}, {after: 1, op: send, task: elsewhere, fails: 1}, {after: 1, op: replace}},
			"[1 2 2 3] [] {done 3}",
		},
		"a send while a replacement waits": {
			[]step{{op: send, task: durable}, {after: 1, op: replace, delay: anHour}, {after: 3, op: send, expires: 3}},
			"[1 1 2] [3:id_reused] {done 2}",
		},
		"a replayed dead letter is replaced again while it is queued": {
			[]step{{op: send, fails: 3}, {after: 12, op: replace}, {after: 1, op: pause}, {op: replayAll}, {after: 1, op: replace}},
			"[1 1 1 2 5] [1:max_attempts] {done 5}",
		},
		"reschedule a replacement": {
			[]step{{op: replace, delay: 6}, {op: reschedule, delay: 2 * anHour}},
			"[1] [] {done 1}",
		},
	} {
		t.Run(name, func(t *testing.T) { expect(t, c.steps, c.want) })
	}
}

func TestEachWayToCancel(t *testing.T) {
	const (
		untouched = "[] {done 2}"
		cancelled = "[2:cancelled] {cancelled }"
		deleted   = "[] {cancelled }"
	)
	for _, c := range []struct {
		name    string
		before  string
		job     step
		results [4]string // of job cancel, cancel --all, cancel and delayed cancel
	}{
		{"queued", pause, step{}, [4]string{cancelled, cancelled, untouched, untouched}},
		{"delayed", list, step{delay: anHour}, [4]string{cancelled, cancelled, untouched, deleted}},
		{"running", list, step{takes: 20}, [4]string{cancelled, cancelled, cancelled, untouched}},
		{"retrying", list, step{task: longBackoff, fails: 1}, [4]string{cancelled, cancelled, cancelled, deleted}},
		{"suspended", list, step{task: durable}, [4]string{cancelled, cancelled, cancelled, untouched}},
	} {
		c.job.op = send
		for i, op := range []string{jobCancel, cancelAll, cancelHere, delayedCancel} {
			t.Run(c.name+", "+op, func(t *testing.T) { expect(t, []step{{op: c.before}, c.job, {after: 1, op: op}}, c.results[i]) })
		}
	}
}

func TestTwoInstancesCountARetryOnce(t *testing.T) {
	if h := simulate(t, sequence{steps: []step{{op: send, id: "a", task: longBackoff, fails: 1}}}, 2); h.violations != nil {
		t.Error(h)
	}
}

// The two jobs claim different records of the id. Which goes first depends on the scheduler.
func TestAReplacementDoesNotOverlapAJobThatIsJustStarting(t *testing.T) {
	steps := []step{
		{op: replace, id: "a", task: ordinary},
		{after: 5, op: send, id: "a", task: elsewhere, takes: 2},
		{op: replace, id: "a", task: elsewhere},
	}
	for range 10 {
		if h := simulate(t, sequence{storeMillis: 5, steps: steps}, 1); h.violations != nil {
			t.Fatal(h)
		}
	}
}

// expect runs a sequence, and compares the end of its summary.
func expect(t *testing.T, steps []step, want string) {
	t.Helper()
	for i := range steps {
		s := &steps[i]
		s.task = cmp.Or(s.task, ordinary)
		if hasID(s.op) {
			s.id = "a"
		}
	}
	h := simulate(t, sequence{brokerMillis: 20, storeMillis: 1, steps: steps}, 1)
	var runs, dead []string
	for _, r := range h.runs {
		runs = append(runs, fmt.Sprint(r.job))
	}
	for _, m := range h.dead {
		dead = append(dead, fmt.Sprint(m.job, ":", m.reason))
	}
	if got := fmt.Sprint(runs, dead, h.final["a"]); !strings.HasSuffix(got, want) || h.violations != nil {
		t.Errorf("got %s, want %s\n%v", got, want, h)
	}
}

func TestCancellationReachesAJobThatIsBeingClaimedInAnotherQueue(t *testing.T) {
	steps := []step{
		{after: 10, op: send, id: "a", task: "unique", fails: 3, delay: 6},
		{after: 5, op: jobCancel, id: "a"},
		{op: list},
		{after: 1, op: replace, id: "a", task: "elsewhere", fails: 3, takes: 2},
		{op: list},
		{after: 1, op: list},
		{after: 1, op: send, id: "a", task: "unique", fails: 100},
		{op: jobCancel, id: "a"},
	}
	if h := simulate(t, sequence{brokerMillis: 2, storeMillis: 1, steps: steps}, 1); h.violations != nil {
		t.Error(h)
	}
}
