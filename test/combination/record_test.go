package combination

import (
	"fmt"
	"sort"
	"time"
)

// record is everything that was observed in one scenario: the checker's only input besides
// the scenario itself.
type record struct {
	journal []event
	replies []reply
	dead    []deadLetter
	left    []string          // keys of the messages that are still in the pool's queue or a delay queue
	states  map[string]string // of the store's records in the end, by key
	errors  []loggedError
	load    loadHistory
}

// micros is a Unix time in microseconds.
type micros int64

func now() micros { return micros(time.Now().UnixMicro()) }

func (m micros) add(d time.Duration) micros { return m + micros(d.Microseconds()) }

func (m micros) since(earlier micros) time.Duration {
	return time.Duration(m-earlier) * time.Microsecond
}

// The kinds of events. Workers write the first two, and the test writes the others.
const (
	evStart      = "start"
	evEnd        = "end"
	evPublish    = "publish"     // Key is about to be published
	evRecord     = "record"      // the test has seen that the record of Key says done
	evBegin      = "begin"       // the action or fault Name begins
	evDone       = "done"        // it is over, and all instances work again
	evPaused     = "paused"      // all instances have confirmed the pause
	evResume     = "resume"      // the first instance is about to be resumed
	evWorkers    = "workers"     // from now on an instance may have Workers workers
	evKillWorker = "kill-worker" // the process PID is about to be killed
	evFinish     = "finish"      // the test has stopped waiting for jobs
)

// event is a line of the journal. All writers append to one file, so the order of the lines
// is the order in which the events happened.
type event struct {
	Kind     string `json:"kind"`
	Time     micros `json:"time"`
	Key      string `json:"key,omitempty"`
	Attempt  int    `json:"attempt,omitempty"`
	Instance int    `json:"instance,omitempty"`
	PID      int    `json:"pid,omitempty"`
	Result   string `json:"result,omitempty"` // in an end event: the action, or "interrupted"
	Body     int    `json:"body,omitempty"`   // bytes of padding that the task received
	Header   int    `json:"header,omitempty"`
	Tenant   string `json:"tenant,omitempty"`
	Input    string `json:"input,omitempty"` // the result of the previous step of a chain
	Expires  micros `json:"expires,omitempty"`
	Name     string `json:"name,omitempty"`
	Workers  int    `json:"workers,omitempty"`
}

type reply struct {
	key    string // the correlation id
	State  string `json:"state"`
	Result string `json:"result"`
}

type deadLetter struct {
	key, reason, err string
}

func (d deadLetter) String() string {
	return fmt.Sprintf("dead letter (%s: %s)", d.reason, d.err)
}

// loadSample says how many times slower than an idle machine this one was, from the previous
// sample until time.
type loadSample struct {
	time     micros
	slowdown float64
}

// loadHistory is sorted by time.
type loadHistory []loadSample

// elapsed is the time between from and to, with each part divided by the slowdown during it.
// All time limits of the test are measured this way, so that a busy machine does not fail it.
func (h loadHistory) elapsed(from, to micros) time.Duration {
	var total time.Duration
	for _, s := range h[sort.Search(len(h), func(i int) bool { return h[i].time > from }):] {
		if from >= to {
			break
		}
		until := min(s.time, to)
		total += time.Duration(float64(until.since(from)) / s.slowdown)
		from = until
	}
	return total + max(0, to.since(from))
}

// frozen reports whether the test process itself did not run for two seconds, at some time
// between from and to. Any job can then reach its timeout.
func (h loadHistory) frozen(from, to micros) bool {
	for i := 1; i < len(h); i++ {
		if h[i].time >= from && h[i-1].time <= to && h[i].time.since(h[i-1].time) > 2*time.Second {
			return true
		}
	}
	return false
}
