package lifecycle

import "testing"

// TestQueuedAndPendingJobs has exact outcomes where the model allows several. expect explains the summaries.
func TestQueuedAndPendingJobs(t *testing.T) {
	for name, c := range map[string]struct {
		steps []step
		want  string
	}{
		"ten senders start one job": {
			[]step{{op: unlessPending, senders: 10, fails: 3}},
			"[1 1 1] [1:max_attempts] {failed }",
		},
		"the first job wins although it is due later": {
			[]step{{op: unlessPending, delay: 100}, {op: unlessPending}, {after: 110, op: list}},
			"[1] [] {done 1}",
		},
		"a duplicate that arrives after the end": {
			[]step{{op: unlessPending, delay: 2}, {op: unlessPending, delay: 6}},
			"[1] [] {done 1}",
		},
		"a cancelled job has one dead letter": {
			[]step{{op: pause}, {op: unlessPending}, {op: unlessPending, senders: 10}, {op: jobCancel}},
			"[] [2:cancelled] {cancelled }",
		},
		"a send after a cancellation starts a job": {
			[]step{{op: pause}, {op: unlessPending}, {op: unlessPending}, {op: jobCancel}, {op: unlessPending}},
			"[5] [] {done 5}",
		},
		"a recorded job is pending": {
			[]step{{op: send, recorded: true, delay: 6}, {op: unlessPending}},
			"[1] [] {done 1}",
		},
		"a duplicate replaces a lost job": {
			[]step{{op: pause}, {op: unlessPending}, {after: 1, op: lose}, {op: unlessPending}},
			"[4] [] {done 4}",
		},
		"a duplicate replaces a lost retry": {
			[]step{{op: unlessPending, fails: 1}, {after: 1, op: pause}, {after: 5, op: lose}, {op: unlessPending}},
			"[1 4] [] {done 4}",
		},
		"an equal duplicate continues a lost job with steps": {
			[]step{{op: unlessPending, task: durable}, {after: 1, op: pause}, {op: signal}, {after: 2, op: lose}, {op: unlessPending, equal: true}},
			"[1 1] [] {done 1}",
		},
		"a purge frees the id of a lost job with steps": {
			[]step{{op: unlessPending, task: durable}, {after: 1, op: pause}, {op: signal}, {after: 2, op: lose}, {op: purge}, {op: unlessPending}},
			"[1 6] [] {done 6}",
		},
		"a purge leaves a suspended job": {
			[]step{{op: unlessPending, task: durable}, {after: 1, op: purge}},
			"[1 1] [] {done 1}",
		},
		"a long pause does not make a job seem lost": {
			[]step{{op: pause}, {op: unlessPending, delay: 2}, {op: unlessPending}, {after: 100, op: resume}},
			"[2] [] {done 2}",
		},
		"a duplicate replaces a job that has expired in its queue": {
			[]step{{op: pause}, {op: unlessPending, expires: 3}, {after: 5, op: unlessPending}},
			"[3] [] {done 3}",
		},
		"an expired duplicate changes nothing": {
			[]step{{op: unlessPending, delay: 10}, {op: unlessPending, expires: 3}},
			"[1] [] {done 1}",
		},
		"a killed sender delays no other": {
			[]step{{op: unlessPending, killed: beforePublish}, {op: unlessPending}},
			"[2] [] {done 2}",
		},
		"a purge ends a recorded job": {
			[]step{{op: pause}, {op: send, recorded: true}, {after: 1, op: purge}},
			"[] [] {cancelled }",
		},
		"a failed job that was sent again can be cancelled": {
			[]step{{op: send, fails: 3}, {after: 12, op: send, recorded: true, delay: 6}, {op: jobCancel}},
			"[1 1 1] [1:max_attempts 2:cancelled] {cancelled }",
		},
		"a bulk replay leaves the id to the job that was sent again": {
			[]step{{op: send, fails: 3}, {after: 12, op: send, recorded: true, delay: 6}, {op: replayAll}},
			"[1 1 1 2] [1:max_attempts] {done 2}",
		},
		"a recorded job gets an early signal without a suspension": {
			[]step{{op: send, task: durable, recorded: true, delay: 2}, {op: signal}},
			"[1] [] {done 1}",
		},
	} {
		t.Run(name, func(t *testing.T) { expect(t, c.steps, c.want) })
	}
}
