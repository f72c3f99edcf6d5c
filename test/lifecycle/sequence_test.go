package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"
)

// The operations of a sequence.
const (
	send          = "send"
	sendAgain     = "send again" // repeats the id's last job that was sent without replace
	replace       = "replace"
	unlessPending = "unless pending"
	jobCancel     = "job cancel"
	cancelHere    = "cancel"
	cancelAll     = "cancel --all"
	delayedCancel = "delayed cancel"
	signal        = "signal"
	replayOne     = "replay --id"
	replayAll     = "replay --all"
	drop          = "drop"
	reschedule    = "reschedule"
	list          = "list"
	purge         = "purge"
	pause         = "pause"
	resume        = "resume"
	restart       = "restart"
	lose          = "lose" // another client purges the queue
)

// What a send can turn out to be. One with unless_pending that starts a job counts as replace.
const (
	share  = "share" // it has found a pending job
	unsent = "unsent"
)

// When a sender is killed.
const (
	beforePublish = "before the publish"
	afterPublish  = "after the publish"
)

func hasID(op string) bool {
	return !slices.Contains([]string{replayAll, list, purge, pause, resume, restart, lose}, op)
}

// The tasks. All but elsewhere use the queue work.
const (
	ordinary    = "ordinary"
	longBackoff = "long_backoff"
	unique      = "unique"
	limited     = "limited"
	durable     = "durable" // waits for a signal, for at most signalTimeout
	elsewhere   = "elsewhere"
)

const (
	maxAttempts   = 3
	signalTimeout = 9 * time.Second
	anHour        = 3600
)

func queueOf(task string) string {
	if task == elsewhere {
		return "other"
	}
	return "work"
}

func backoffOf(task string) time.Duration {
	if task == longBackoff {
		return seconds(anHour)
	}
	return 4 * time.Second
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// step is one operation. Its times are in seconds.
type step struct {
	after  int // the time since the previous step
	op, id string

	task           string
	fails          int // how many of the job's runs fail
	takes          int
	delay, expires int // expires is counted from the due time; 0 means never

	recorded bool // with record_queued
	senders  int  // how many send the job at the same time, if more than one
	killed   string
	behind   string // the fillers that are sent just before the job
	equal    bool   // a send with unless_pending has the arguments of the first send of its id; never drawn
}

func (s step) String() string {
	text := strings.TrimPrefix(fmt.Sprintf("%#v", s), "lifecycle.step")
	return zeroFields.ReplaceAllString(text, "")
}

type sequence struct {
	brokerMillis, storeMillis int // the latencies
	hasFillers                bool
	steps                     []step
}

func (s sequence) GoString() string {
	var lines strings.Builder
	for _, step := range s.steps {
		fmt.Fprintf(&lines, "\t%v,\n", step)
	}
	return fmt.Sprintf("{%d, %d, %v, []step{\n%s}}", s.brokerMillis, s.storeMillis, s.hasFillers, &lines)
}

// oneOf draws a value. A failure shrinks towards the first.
func oneOf[T any](t *rapid.T, label string, values ...T) T {
	return rapid.SampledFrom(values).Draw(t, label)
}

// drawSequence uses only a few operations and tasks in each sequence, so that they meet each other often.
func drawSequence(t *rapid.T) sequence {
	s := sequence{brokerMillis: oneOf(t, "broker latency", 0, 20, 2), storeMillis: oneOf(t, "store latency", 0, 1, 5)}
	ops := []string{oneOf(t, "way to send", send, unlessPending, replace, send)}
	for range 3 {
		ops = append(ops, oneOf(t, "operations",
			[]string{send, replayAll}, []string{jobCancel, replace}, []string{sendAgain}, []string{jobCancel, replayOne},
			[]string{pause, purge, resume}, []string{delayedCancel}, []string{reschedule}, []string{restart}, []string{replace},
			[]string{cancelAll, cancelHere}, []string{signal}, []string{drop, list}, []string{replayOne}, []string{pause, purge},
			[]string{unlessPending}, []string{unlessPending, pause, lose},
		)...)
	}
	var tasks []string
	for range 2 {
		tasks = append(tasks, oneOf(t, "task", ordinary, durable, elsewhere, longBackoff, unique, limited))
	}
	s.hasFillers = oneOf(t, "early claims", false, true, false)
	draw := func(t *rapid.T, ops []string) step {
		if s.hasFillers && oneOf(t, "has fillers", false, true, false, false, false) {
			return drawStepBehindFillers(t, tasks)
		}
		return drawStep(t, ops, tasks)
	}
	if s.hasFillers { // an id gets an early claim only while it has no record, or that of a queued job
		s.steps = []step{drawStepBehindFillers(t, tasks), drawStep(t, ops, tasks)}
		s.steps[1].after = oneOf(t, "after the early claim", 0, 0, 1)
	} else {
		s.steps = []step{drawStep(t, ops[:1], tasks)}
	}
	next := rapid.Custom(func(t *rapid.T) step { return draw(t, ops) })
	for range 2 { // rapid prefers short slices
		s.steps = append(s.steps, rapid.SliceOfN(next, 0, 10).Draw(t, "steps")...)
	}
	return s
}

// drawStepBehindFillers draws the send of a job that is likely to be claimed early.
func drawStepBehindFillers(t *rapid.T, tasks []string) step {
	s := drawStep(t, []string{send}, []string{ordinary, tasks[0]})
	s.delay = 0
	s.expires = 0
	s.behind = oneOf(t, "behind", longJobs, shortJobs, mediumJobs, longJobs)
	return s
}

func drawStep(t *rapid.T, ops, tasks []string) step {
	s := step{after: oneOf(t, "after", 0, 1, 0, 3, 5, 10), op: oneOf(t, "operation", ops...)}
	if !hasID(s.op) {
		return s
	}
	s.id = oneOf(t, "id", "a", "a", "a", "b", "c", "a")
	switch s.op {
	case reschedule:
		s.delay = oneOf(t, "delay", 0, 6, 2*anHour)
	case sendAgain:
		s.recorded = oneOf(t, "recorded", false, true)
	case send, replace, unlessPending:
		s.task = oneOf(t, "task", tasks...)
		s.fails = oneOf(t, "fails", 0, 1, maxAttempts, 100)
		s.takes = oneOf(t, "takes", 0, 0, 2)
		s.delay = oneOf(t, "delay", 0, 0, 6, anHour, 0)
		s.expires = oneOf(t, "expires", 0, 0, 3, 0)
		s.recorded = oneOf(t, "recorded", false, true)
		if oneOf(t, "is killed", 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0) == 1 {
			s.killed = oneOf(t, "killed", afterPublish, beforePublish)
		}
	}
	if s.op == unlessPending {
		s.senders = oneOf(t, "senders", 0, 0, 3)
	}
	return s
}
