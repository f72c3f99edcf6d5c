package process

import (
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// An event is something that happened to the slot.
type event interface{ isEvent() }

// A workerEvent is about one worker, whose key it has.
type workerEvent interface {
	event
	worker() int
}

type (
	evStart   struct{}
	evTime    struct{} // wake has passed
	evSpawned struct{ key int }
	evWaits   struct { // the system has no room for it now
		key int
		err error
	}
	evUnborn struct { // there is no process
		key int
		err error
	}
	evFrame struct {
		key   int
		frame *mwp.Frame
	}
	// evClosed: nothing more comes from the worker: its pipe is closed, or with a
	// *mwp.ProtocolError it broke the rules.
	evClosed struct {
		key int
		err error
	}
	// evBroken: nothing more can be written, from the task with that wire id on.
	evBroken struct {
		key  int
		id   uint64
		hung bool // it does not read
		err  error
	}
	evRefused struct { // the frame of a task is over the limits
		key int
		id  uint64
		err error
	}
	evExited struct { // the last event of a worker
		key    int
		exit   osproc.Exit
		unread uint64 // the first task that it has not read; 0: none
	}
	evSampled struct {
		key int
		rss int64
	}
	evTree struct { // memory with its descendants; 0: unknown
		key      int
		rss, own int64
	}
	evTakenBack struct { // the tasks that the worker had not read, in their order
		key int
		ids []uint64
	}
	evRun    struct{ call *call }
	evRevoke struct { // the context of a call is done
		call   *call
		reason string
	}
	evStopping         struct{} // the pool has begun to stop
	evDrain            struct{}
	evKill             struct{}
	evRequest          struct{ req *request }
	evRequestCancelled struct{ req *request } // nobody waits for it any more
)

// An effect is something that the driver has to do.
type effect interface{ isEffect() }

type (
	effSpawn struct {
		key  int
		opts *Options
	}
	effWelcome struct {
		key, concurrency int
		ahead            int // tasks that can be taken back from it
		said             int // by the worker
	}
	effTask struct {
		key  int
		call *call
		left time.Duration // until it is ended; 0: no limit
	}
	effBegin struct{ call *call } // the task has begun to run
	effRun   struct {             // the oldest task that runs; nil: none does
		key  int
		call *call
	}
	effCancel struct {
		key    int
		call   *call
		reason string
		signal bool
	}
	effPing struct {
		key int
		n   uint64
	}
	effDrain struct {
		key  int
		left time.Duration
	}
	effDump struct { // note where it hangs, and with a signal have it write its stacks
		key    int
		signal syscall.Signal
	}
	effStopping struct{ key int } // tell it so
	effTerm     struct{ key int } // TERM, later KILL
	effKill     struct{ key int }
	effTakeBack struct{ key int } // the tasks that the worker has not read
	effSample   struct{ key int }
	effTree     struct{ key int }
	effStep     struct {
		key  int
		text string
	}
	effSettle   struct{ call *call } // acknowledge its message before it has ended
	effProgress struct {
		key   int
		frame *mwp.Frame
	}
	effLateFrame struct{} // a frame that came too late or that nobody knows
	effDied      struct { // it is dead: what is to be remembered
		key     int
		autopsy Autopsy
		asked   bool
		fatal   bool // the slot ends with it
	}
	effAnswer struct {
		key  int // the worker that had it; 0: none
		call *call
		err  error
	}
	effReply struct {
		req *request
		err error
	}
	effCurrent  struct{ key int } // it is the one that gets the tasks; 0: none
	effReady    struct{}
	effCapacity struct{ capacity Capacity }
	effCommit   struct{ opts *Options } // later incarnations have these options
	effQuit     struct{ err error }
)

func (evStart) isEvent()            {}
func (evTime) isEvent()             {}
func (evSpawned) isEvent()          {}
func (evWaits) isEvent()            {}
func (evUnborn) isEvent()           {}
func (evFrame) isEvent()            {}
func (evClosed) isEvent()           {}
func (evBroken) isEvent()           {}
func (evRefused) isEvent()          {}
func (evExited) isEvent()           {}
func (evSampled) isEvent()          {}
func (evTree) isEvent()             {}
func (evTakenBack) isEvent()        {}
func (evRun) isEvent()              {}
func (evRevoke) isEvent()           {}
func (evStopping) isEvent()         {}
func (evDrain) isEvent()            {}
func (evKill) isEvent()             {}
func (evRequest) isEvent()          {}
func (evRequestCancelled) isEvent() {}

func (e evSpawned) worker() int   { return e.key }
func (e evWaits) worker() int     { return e.key }
func (e evUnborn) worker() int    { return e.key }
func (e evFrame) worker() int     { return e.key }
func (e evClosed) worker() int    { return e.key }
func (e evBroken) worker() int    { return e.key }
func (e evRefused) worker() int   { return e.key }
func (e evExited) worker() int    { return e.key }
func (e evSampled) worker() int   { return e.key }
func (e evTree) worker() int      { return e.key }
func (e evTakenBack) worker() int { return e.key }

func (effSpawn) isEffect()     {}
func (effWelcome) isEffect()   {}
func (effTask) isEffect()      {}
func (effBegin) isEffect()     {}
func (effRun) isEffect()       {}
func (effCancel) isEffect()    {}
func (effPing) isEffect()      {}
func (effDrain) isEffect()     {}
func (effStopping) isEffect()  {}
func (effDump) isEffect()      {}
func (effTerm) isEffect()      {}
func (effKill) isEffect()      {}
func (effSample) isEffect()    {}
func (effTakeBack) isEffect()  {}
func (effTree) isEffect()      {}
func (effStep) isEffect()      {}
func (effSettle) isEffect()    {}
func (effProgress) isEffect()  {}
func (effDied) isEffect()      {}
func (effAnswer) isEffect()    {}
func (effReply) isEffect()     {}
func (effCurrent) isEffect()   {}
func (effReady) isEffect()     {}
func (effCapacity) isEffect()  {}
func (effCommit) isEffect()    {}
func (effQuit) isEffect()      {}
func (effLateFrame) isEffect() {}
