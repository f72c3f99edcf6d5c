package actors

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// This file carries out the steps of one run, on the task's goroutines. It makes all decisions for
// workers in every language. steps_load.go reads what earlier runs have recorded, steps_waits.go has the open
// waits, steps_suspend.go what follows when the run ends, and steps_resume.go brings the job back.
//
// A job whose task was not durable when it recorded its first step has four exceptions from the rules:
//   - The error of a step reaches the task, and is not recorded; see steps.fail.
//   - A signal fills the one wait of its name; see steps.waitForFirstSignal.
//   - The first open wait suspends the run, which then starts no function; see steps.isSuspended.
//   - Child jobs are sent only by the last run; see taskContext.endSteps.

// stepStore has the store's methods for steps that are not part of its API.
type stepStore interface {
	Reference(*store.Claim) string
	Cancelled(*store.Claim) bool
	SentAgain(*store.Claim) bool
	LoadForRun(ctx context.Context, c *store.Claim, ordered bool) (all []durable.Row, now int64, err error)
	Arrivals(ctx context.Context, c *store.Claim, members []durable.Row) (all []durable.Row, now int64, err error)
	RecordRows(context.Context, *store.Claim, []durable.Row) error
	DeleteRows(context.Context, *store.Claim, []durable.Row) error
	MarkSignals(ctx context.Context, c *store.Claim, signals []durable.Row, rejected bool) error
	AdoptSignals(ctx context.Context, c *store.Claim, earlier []string) (taken []durable.Row, ready bool, err error)
	Results(ctx context.Context, id, queue, revision, hook string) (results map[string]json.RawMessage, ended bool, err error)
	SuspendWith(c *store.Claim, u store.Suspension, rows []durable.Row, failure *store.Failure, done func(written bool))
	DueGroups(context.Context) ([]durable.DueGroup, error)
	ResumeGroup(context.Context, durable.DueGroup, func([]store.DueJob) []store.DueJob) (int, error)
	Woken(context.Context) (map[string]durable.Woken, error)
}

// steps is the state of a run that has used a step.
type steps struct {
	task    *taskContext
	pool    *pool
	claim   *store.Claim
	load    func() error // reads what earlier runs have recorded, once
	durable atomic.Bool  // the job has the rules of a durable task; load sets it

	// Mutex: a task may run steps concurrently. It is never held while blocking.
	mu       sync.Mutex
	known    map[store.StepKey]durable.Row
	now      int64     // the database's time at the last read
	loaded   time.Time // the same moment by this machine's clock
	bytes    int       // the size of the results of all functions
	count    int       // the number of steps, without the signals that the task has not waited for
	used     map[store.StepKey]bool
	numbered int // the highest number of a row
	base     int // what is added to the sequence number of a request to get that of its row
	running  map[string]runningStep
	waits    map[string]*openWait // by operation
	failed   string               // see warnOfFailedStep
	ended    bool
	durableRun
}

// runningStep is a function that has begun.
type runningStep struct {
	span   trace.Span // nil if tracing is off
	after  int        // the number of the last failure that the task had got by then
	marked bool       // recordBeginning has written a row for it
}

func keyOfRow(r durable.Row) store.StepKey {
	return store.StepKey{Kind: store.StepKind(r.Kind), Name: r.Name}
}

// stepRequest is a request with its sequence number, which is 0 unless it comes from a worker process.
type stepRequest struct {
	task.StepRequest
	sequence int
}

// RunStep implements task.StepRunner.
func (t *taskContext) RunStep(r task.StepRequest) (json.RawMessage, error) { return t.RunNthStep(r, 0) }

// RunNthStep is RunStep for the nth request of a task in a worker process. Outcomes are recorded in that order.
func (t *taskContext) RunNthStep(request task.StepRequest, n int) (value json.RawMessage, err error) {
	r := stepRequest{request, n}
	if r.Op == durable.OpResults {
		return t.resultsOfFailedJob()
	}
	s, err := t.stepsOf(r)
	if err == nil {
		value, err = s.run(r)
	}
	switch {
	case err == nil, errors.Is(err, task.ErrSuspended):
		return value, err
	case errors.Is(err, store.ErrClaimLost):
		t.cancel(errLeaseLost)
	case errors.Is(err, store.ErrNoStepTables):
		err = task.Retry(err, 0)
	case errors.Is(err, store.ErrInvalid), errors.Is(err, store.ErrTooManySteps), errors.As(err, new(misuse)):
		err = task.StepError(err)
	}
	if r.Op == durable.OpStart {
		return nil, err
	}
	if r.Op == task.StepRecord {
		return nil, fmt.Errorf("the step %q has run, but its result is not recorded: %w", r.Name, err)
	}
	return nil, fmt.Errorf("%s %q: %w", r.Op, r.Name, err)
}

// misuse is an error that no retry can fix.
type misuse string

func (m misuse) Error() string { return string(m) }

// stepsOf returns the run's steps, or why it cannot have any.
func (t *taskContext) stepsOf(request stepRequest) (*steps, error) {
	x := t.run
	p := t.run.generation.pool
	unique := p.uniqueOf(x.task.Load().Name) != ""
	switch r := x.record.Load(); {
	case !p.Store:
		return nil, misuse(fmt.Sprintf("the pool %q keeps no records, which steps need: set store: true in it, and replay the job", p.Name))
	case unique:
		return nil, misuse("a unique task cannot have steps, because its last run would count as having done the work of newer jobs")
	case r == nil || r.claim == nil:
		return nil, misuse("the job has no id, so it has no record for its steps: send it with a message id")
	case t.settled.Load():
		return nil, misuse("a task that has acknowledged its message early cannot have steps")
	case t.steps.Load() == nil:
		s := &steps{task: t, pool: p, claim: r.claim, used: map[store.StepKey]bool{}, running: map[string]runningStep{}, waits: map[string]*openWait{}}
		s.load = sync.OnceValue(func() error { return s.loadKnown(request.Op == durable.OpStart, isOrdered(request)) })
		t.steps.CompareAndSwap(nil, s)
	}
	return t.steps.Load(), nil
}

// maxRecordedName leaves room for the number that an SDK adds to a name that is used repeatedly, and for
// the several names in a wait.
const maxRecordedName = 1024

func (s *steps) check(r stepRequest) error {
	switch {
	case r.Op != task.StepRecord && r.Op != task.StepFail && s.task.Err() != nil:
		return context.Cause(s.task)
	case r.Timeout > delayqueue.MaxDelay:
		return misuse(fmt.Sprintf("a job can wait for at most 366 days at a time, not %.0f", r.Timeout.Hours()/24))
	case r.Op == durable.OpStart, r.Op == durable.OpSuspend, r.Op == durable.OpRestart, r.Op == durable.OpPoll, r.Op == durable.OpIdle:
		return nil
	case !s.durable.Load() || len(r.Name) > maxRecordedName:
		return store.CheckStepName(r.Name)
	case r.Op == durable.OpWait, r.Op == durable.OpReject:
		return checkStepNames(durable.SignalNames(r.Name))
	}
	return store.CheckStepName(occurrenceNumber.ReplaceAllString(r.Name, "$1"))
}

var occurrenceNumber = regexp.MustCompile(`(.)#\d{1,9}$`)

func checkStepNames(names []string) error {
	for _, name := range names {
		if err := store.CheckStepName(name); err != nil {
			return err
		}
	}
	return nil
}

func (s *steps) run(r stepRequest) (json.RawMessage, error) {
	if err := s.load(); err != nil {
		return nil, err
	}
	s.noticeCancellation()
	if err := s.check(r); err != nil {
		return nil, err
	}
	if r.Op != durable.OpPoll && s.openWaitOf(r) == nil { // asking again says nothing about a step that hangs
		s.task.run.aliveFor(0)
	}
	switch r.Op {
	case durable.OpStart:
		return s.start()
	case task.StepBegin:
		return s.begin(r)
	case task.StepRecord:
		return s.record(r)
	case task.StepFail:
		return nil, s.fail(r.Name, r.Message)
	case task.StepSleep:
		return s.wait(r, nil)
	case task.StepGather:
		return s.gather(r)
	case task.StepSignal:
		if !s.durable.Load() {
			return s.waitForFirstSignal(r)
		}
	}
	return s.runDurable(r)
}

// noticeCancellation cancels the task if the recording of a step has found its job cancelled. The renewal
// of the lease would notice that only within a second.
func (s *steps) noticeCancellation() {
	if s.pool.records.steps.Cancelled(s.claim) {
		s.task.run.interrupt(ErrCancelled)
	}
}

// use notes that the run has reached a step. The caller holds the mutex.
func (s *steps) use(k store.StepKey) error {
	_, known := s.known[k]
	switch {
	case s.ended:
		return task.ErrNotRunning
	case s.used[k] && s.mayRepeat(k):
	case s.used[k]:
		return misuse("this run has already used that name: give each step its own, for example with the number of the loop's round")
	case !known && s.count >= store.MaxJobSteps:
		return store.ErrTooManySteps
	case !known, k.Kind == store.StepSignal:
		s.count++
	}
	s.used[k] = true
	return nil
}

// mayRepeat reports whether a request may come again, to ask whether a wait or a backoff is over. The caller
// holds the mutex.
func (s *steps) mayRepeat(k store.StepKey) bool {
	if k.Kind == store.StepFunction {
		return s.waits[durable.Operation(k.Kind, k.Name)] != nil
	}
	return s.durable.Load()
}

// numberOf returns the number for the row of a request. The caller holds the mutex.
func (s *steps) numberOf(r stepRequest) int {
	if r.sequence == 0 {
		return s.nextNumber()
	}
	s.numbered = max(s.numbered, s.base+r.sequence)
	return s.base + r.sequence
}

// nextNumber returns the number for a new row. The caller holds the mutex.
func (s *steps) nextNumber() int {
	s.numbered++
	return s.numbered
}

// isSuspended reports whether the run ends with a suspension. A durable task says so itself, when all
// its branches wait. The caller holds the mutex.
func (s *steps) isSuspended() bool {
	if len(s.waits) == 0 {
		return false
	}
	return s.suspending || !s.durable.Load()
}

// begin starts no function in a suspended run. The task may have caught the suspension, and must not do
// now what belongs after its wait.
func (s *steps) begin(r stepRequest) (json.RawMessage, error) {
	value, backoff, err := s.reachStep(r)
	if err != nil || value != nil {
		return value, err
	}
	if backoff != nil {
		if err := s.endIfOver(r, backoff); err != nil {
			return nil, err
		}
	}
	step, err := s.recordBeginning(r.Name)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == r.Name {
		s.failed = ""
	}
	step.span = s.pool.tracer.Step(s.task, r.Name)
	s.running[r.Name] = step
	return nil, nil
}

// reachStep returns the recorded value of a step, or the backoff before its next attempt, or neither.
func (s *steps) reachStep(r stepRequest) (value json.RawMessage, backoff *openWait, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := store.StepKey{Kind: store.StepFunction, Name: r.Name}
	if err := s.use(k); err != nil {
		return nil, nil, err
	}
	if value := s.known[k].Value; value != nil {
		return value, nil, nil
	}
	if s.isSuspended() {
		return nil, nil, task.ErrSuspended
	}
	return nil, s.backoffOf(r), nil
}

// finish ends a function that has begun. failure is the kind of its error, or "". If another step has failed
// meanwhile, it returns the row that says so. The caller holds the mutex.
func (s *steps) finish(name, failure string) ([]durable.Row, error) {
	step, begun := s.running[name]
	if !begun {
		return nil, task.ErrNotRunning
	}
	delete(s.running, name)
	s.pool.tracer.EndStep(step.span, failure)
	if step.marked { // its row stays now, so later steps need none
		s.handledUpTo = max(s.handledUpTo, step.after)
	}
	if step.after == s.lastFailure || durable.IsStoppedStep(name) {
		return nil, nil
	}
	return []durable.Row{durable.Marker(durable.KindBegan, name, step.after)}, nil
}

// fail ends a function without recording anything, so the task may try the step again.
func (s *steps) fail(name, kind string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.finish(name, cmp.Or(kind, "error")); err != nil {
		return err
	}
	delete(s.used, store.StepKey{Kind: store.StepFunction, Name: name})
	if !s.durable.Load() {
		s.failed = name
	}
	return nil
}

func (s *steps) record(r stepRequest) (json.RawMessage, error) {
	if err := s.pool.records.CheckStepValue(r.Value); err != nil {
		return nil, errors.Join(err, s.fail(r.Name, task.KindStepError))
	}
	checksum, _ := strconv.ParseInt(r.Message, 10, 32) // it is optional
	s.mu.Lock()
	rows, err := s.finish(r.Name, "")
	rows = append(rows, durable.Row{Kind: string(store.StepFunction), Name: r.Name, Number: s.numberOf(r), Checksum: checksum, Value: r.Value})
	s.bytes += len(r.Value)
	if err == nil && s.bytes > store.MaxStepBytes {
		err = store.ErrTooManySteps
	}
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return s.put(rows...)
}

// put records rows in one commit, and returns the value that counts for the last one.
func (s *steps) put(rows ...durable.Row) (json.RawMessage, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	if err := s.pool.records.steps.RecordRows(s.task, s.claim, rows); err != nil {
		return nil, err
	}
	last := rows[len(rows)-1]
	switch last.Kind {
	case string(store.StepFunction), string(store.StepGather), durable.KindWait, durable.KindFailure:
		s.progressed.Store(true)
	}
	return last.Value, nil
}

// warnOfFailedStep is called before a wait. It warns if the function of a step has failed and has not begun
// again. The caller holds the mutex.
func (s *steps) warnOfFailedStep() {
	if s.failed != "" {
		s.pool.log.Warn("a job waits after one of its steps has failed, so that step runs again afterwards; "+
			"to record the failure, make the task durable", s.pool.logAttrs(s.task.run, "step", s.failed)...)
		s.failed = ""
	}
}
