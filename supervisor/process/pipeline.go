package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
)

// Reasons of a cancel frame.
const (
	cancelTimeout  = "timeout"
	cancelRevoked  = "revoked"
	cancelShutdown = "shutdown"
)

// call is one task that was given to the slot. Goroutines beside the actor may read what is
// constant.
type call struct {
	ctx      context.Context // of the message
	name, id string          // of the message
	deadline time.Time       // of the message; zero: none
	frame    mwp.Frame
	reply    chan error // buffered, gets one
	suspect  bool       // a worker has died under it before
	large    bool       // its frame may need more than one packet

	// Set by Offer only.
	offered bool
	expires time.Time       // it must not begin from then on; zero: never
	onBegin func(time.Time) // may be nil

	unsendable atomic.Pointer[TaskError] // the first of its jobs that is wrong; set by the reader

	// Of the machine; wire id, place and began are constant once it is shown.
	pinned    bool       // it waits in the slot for as long as it takes, see Slot.Run
	place     int        // among the tasks of its worker that are shown
	began     time.Time  // when it was among those that run
	soft      time.Time  // when it is cancelled; zero: never, or it has been
	hard      time.Time  // when the worker is ended; zero: never
	cancelled string     // the reason
	revoked   bool       // nobody wants it any more
	unsent    bool       // its frame was not written
	result    *mwp.Frame // the worker's reply, until the call has its answer; nil: it has died, or not begun it
}

// label is how a task is called for people and in an autopsy.
func (c *call) label() string {
	if c.id != "" {
		return c.id
	}
	return fmt.Sprintf("%s (without id)", c.name)
}

// begin starts the clock of a task that its worker runs now.
func (c *call) begin(now time.Time, o *Options) {
	c.began = now
	if o.Timeout.Soft > 0 && c.cancelled == "" {
		c.soft = now.Add(o.Timeout.Soft)
	}
	if o.Timeout.Hard > 0 {
		c.hard = now.Add(o.Timeout.Hard)
	}
	if c.revoked { // while it waited in the pipe
		c.hard = earliest(c.hard, now.Add(o.grace()))
	}
}

// revoke gives the task little more time, also if it has no hard timeout.
func (c *call) revoke(now time.Time, o *Options) {
	if !c.revoked && !c.began.IsZero() {
		c.hard = earliest(c.hard, now.Add(o.grace()))
	}
	c.revoked = true
}

// left is what a worker is told of how long a task may run; 0 is no limit.
func (c *call) left(now time.Time, o *Options) time.Duration {
	left := cmp.Or(o.Timeout.Hard, o.Timeout.Soft)
	if !c.deadline.IsZero() {
		by := max(c.deadline.Sub(now), time.Millisecond)
		if left == 0 || by < left {
			left = by
		}
	}
	return left
}

// grace is how long a task that is cancelled has to end.
func (o *Options) grace() time.Duration {
	if t := o.Timeout; t.Soft > 0 && t.Hard > t.Soft {
		return t.Hard - t.Soft
	}
	return cancelTime
}

// pipeline is the tasks that were written to a worker. It runs the first ones, as far as one
// can tell; the others wait in its pipe, by the rules in queue.go.
type pipeline struct {
	*driver
	worker    int // its key
	opts      *Options
	open      []*call // without an answer, in the order of their ids
	free      []int   // places that tasks have left
	slots     int     // how many of them run; 0 before the hello
	pull      bool    // it reads only while it has a free slot
	canCancel bool    // it reads a cancel frame although it is busy
	canSignal bool    // a cancel frame may come with a signal
	packets   bool    // tasks can be taken back from its pipe
	ahead     int     // Options.Ahead if packets is set
	fast      bool    // tasks may be queued for it
	large     int     // open tasks whose frames may need more than one packet

	// No task reaches a timeout before this; zero: none has one. A worker may run 10,000 at once,
	// too many to look at for each event.
	lookAt time.Time
}

// deaf reports whether the worker reads nothing until one of its tasks has ended.
func (p *pipeline) deaf() bool { return (p.slots == 1 || p.pull) && p.busy() }

func (p *pipeline) empty() bool { return len(p.open) == 0 }

// running leaves out what the worker has not read before its end: the last ones.
func (p *pipeline) running() []*call {
	return p.open[:sort.Search(min(p.slots, len(p.open)), func(i int) bool { return p.open[i].unsent })]
}

func (p *pipeline) index(id uint64) (int, bool) {
	return slices.BinarySearchFunc(p.open, id, func(c *call, id uint64) int { return cmp.Compare(c.frame.ID, id) })
}

func (p *pipeline) find(id uint64) *call {
	if i, ok := p.index(id); ok {
		return p.open[i]
	}
	return nil
}

// unwanted says that nobody waits for any of the tasks: they were handed back, and may
// be running elsewhere.
func (p *pipeline) unwanted() bool {
	return !p.empty() && !slices.ContainsFunc(p.open, func(c *call) bool { return !c.revoked })
}

// add gives the worker one more task.
func (p *pipeline) add(c *call) {
	c.place = p.freePlace()
	if c.large {
		p.large++
	}
	p.open = append(p.open, c)
	p.do(effTask{p.worker, c, c.left(p.now, p.opts)})
	if len(p.open) <= p.slots {
		p.begin(c)
	}
}

// freePlace is one that no task has: there are no more places than tasks at once.
func (p *pipeline) freePlace() int {
	n := len(p.free)
	if n == 0 {
		return len(p.open)
	}
	place := p.free[n-1]
	p.free = p.free[:n-1]
	return place
}

func (p *pipeline) begin(c *call) {
	c.begin(p.now, p.opts)
	p.watch(c)
	p.do(effBegin{c})
	if c == p.open[0] {
		p.do(effRun{p.worker, c})
	}
	if c.cancelled != "" { // too late to take it back
		p.sendCancel(c)
	}
}

// begun is what the worker wants of the task that it begins.
func (p *pipeline) begun(f *mwp.Frame) {
	c := p.find(f.ID)
	if f.Settle {
		p.do(effSettle{c})
	}
	if f.Limit > 0 {
		c.hard = earliest(c.hard, p.now.Add(f.Limit))
		p.watch(c)
	}
}

// answer takes a task from the worker, which goes on with the next one. The answer
// is given last: whoever gets it must not find the task in an inspection any more.
func (p *pipeline) answer(c *call, err error) {
	first := p.open[0]
	at, _ := p.index(c.frame.ID)
	p.open, p.free = slices.Delete(p.open, at, at+1), append(p.free, c.place)
	if c.large {
		p.large--
	}
	if n := len(p.running()); n > 0 && p.open[n-1].began.IsZero() {
		p.begin(p.open[n-1])
	}
	switch {
	case p.empty():
		p.lookAt = time.Time{}
		p.do(effRun{p.worker, nil})
	case p.open[0] != first && p.slots > 1: // with one slot, begin has told it
		p.do(effRun{p.worker, p.open[0]})
	}
	p.do(effAnswer{p.worker, c, err})
}

// cancel asks the worker to give a task up, once. A task that waits in the pipe is taken back.
func (p *pipeline) cancel(c *call, reason string) {
	c.soft = time.Time{}
	if c.cancelled != "" {
		return
	}
	c.cancelled = reason
	if c.began.IsZero() {
		p.stopQueueing()
		return
	}
	p.sendCancel(c)
}

// sendCancel empties the pipe first: a worker that looks for the cancel frame would read the
// tasks before it too, and those could not be taken back any more.
func (p *pipeline) sendCancel(c *call) {
	p.stopQueueing()
	if p.canCancel { // frames that nobody reads would fill the pipe
		p.do(effCancel{p.worker, c, c.cancelled, p.canSignal && c == p.open[0]})
	}
}

// watch is called when a task has got a timeout.
func (p *pipeline) watch(c *call) { p.lookAt = earliest(p.lookAt, c.soft, c.hard) }

// overdue cancels the tasks that have reached their soft timeout, and returns one that has
// reached its hard timeout, or nil.
func (p *pipeline) overdue() *call {
	if !p.due(p.lookAt) {
		return nil
	}
	p.lookAt = time.Time{}
	for _, c := range p.running() {
		if p.due(c.soft) {
			p.cancel(c, cancelTimeout)
		}
		if p.due(c.hard) {
			return c
		}
		p.watch(c)
	}
	return nil
}

// giveResult hands on what the task has returned, if somebody wants to know it.
func (c *call) giveResult() {
	if r, ok := c.ctx.Value(task.ResultKey{}).(task.Returner); ok && len(c.result.Body)+len(c.result.Message) > 0 {
		var missing error
		if c.result.Message != "" {
			missing = errors.New(c.result.Message)
		}
		r.Return(c.result.Body, missing)
	}
}

// kindCancelled is the kind of the answer to a cancel frame.
const kindCancelled = "Cancelled"

// answerOf is the error that a reply stands for; cancelled is why the task was told
// to end, if it was.
func answerOf(f *mwp.Frame, cancelled string) error {
	switch f.Type {
	case mwp.Error:
		late := cancelled == cancelTimeout && f.Kind == kindCancelled
		err := error(&TaskError{Kind: f.Kind, Message: f.Message, Traceback: string(f.Body), Timeout: late})
		if f.Permanent {
			return task.Discard(err)
		}
		return err
	case mwp.Retry:
		if f.Message == "" {
			return task.Retry(nil, f.After)
		}
		return task.Retry(errors.New(f.Message), f.After)
	default:
		return nil
	}
}
