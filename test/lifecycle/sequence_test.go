package lifecycle

import (
	"fmt"
	"strings"
	"time"

	"pgregory.net/rapid"
)

// The operations of a sequence.
const (
	send          = "send"
	sendAgain     = "send again" // repeats the id's last job that was sent without replace
	replace       = "replace"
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
)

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
}

func (s step) String() string {
	text := strings.TrimPrefix(fmt.Sprintf("%#v", s), "lifecycle.step")
	return strings.NewReplacer("after:0, ", "", `, id:""`, "", `, task:""`, "", ", fails:0", "", ", takes:0", "", ", delay:0", "", ", expires:0", "").Replace(text)
}

type sequence struct {
	brokerMillis, storeMillis int // the latencies
	steps                     []step
}

func (s sequence) GoString() string {
	var lines strings.Builder
	for _, step := range s.steps {
		fmt.Fprintf(&lines, "\t%v,\n", step)
	}
	return fmt.Sprintf("{%d, %d, []step{\n%s}}", s.brokerMillis, s.storeMillis, &lines)
}

// oneOf draws a value. A failure shrinks towards the first.
func oneOf[T any](t *rapid.T, label string, values ...T) T {
	return rapid.SampledFrom(values).Draw(t, label)
}

func drawSequence(t *rapid.T) sequence {
	s := sequence{brokerMillis: oneOf(t, "broker latency", 0, 20, 2), storeMillis: oneOf(t, "store latency", 0, 1, 5)}
	for range 2 { // rapid prefers short slices
		s.steps = append(s.steps, rapid.SliceOfN(rapid.Custom(drawStep), 1, 12).Draw(t, "steps")...)
	}
	return s
}

func drawStep(t *rapid.T) step {
	s := step{after: oneOf(t, "after", 0, 1, 0, 3, 5, 10)}
	s.op = oneOf(t, "operation", send, replace, jobCancel, sendAgain, replayAll, replayOne, pause, purge, delayedCancel,
		reschedule, resume, restart, cancelAll, signal, cancelHere, drop, list, purge)
	switch s.op {
	case replayAll, list, purge, pause, resume, restart:
		return s
	}
	s.id = oneOf(t, "id", "a", "a", "a", "b", "a", "c")
	switch s.op {
	case reschedule:
		s.delay = oneOf(t, "delay", 0, 6, 2*anHour)
	case send, replace:
		s.task = oneOf(t, "task", ordinary, durable, elsewhere, longBackoff, unique, limited)
		s.fails = oneOf(t, "fails", 0, 1, maxAttempts, 100)
		s.takes = oneOf(t, "takes", 0, 0, 2)
		s.delay = oneOf(t, "delay", 0, 0, 0, 6, anHour)
		s.expires = oneOf(t, "expires", 0, 0, 0, 3)
	}
	return s
}
