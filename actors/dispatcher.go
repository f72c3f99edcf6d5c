package actors

import (
	"cmp"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
	"github.com/magne-actors/magne-actors/actors/internal/quarantine"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// workerRow is what is known of a worker. It lasts as long as the pool.
type workerRow struct {
	assigned, running, abandoned atomic.Int64            // tasks
	kept                         atomic.Bool             // for suspects
	alone                        atomic.Pointer[suspect] // that it runs

	// starts counts how often the worker came up. The supervisor's own count begins
	// anew when a worker was removed and is added again.
	starts atomic.Int64

	slot    *process.Slot    // mode process
	oneshot *process.Oneshot // mode oneshot

	// Owned by the router, which begins anew with them.
	up    bool
	pid   *actor.PID
	start int64 // of the worker
	stuck int   // slots that abandoned tasks keep
}

// runs is how many tasks the worker runs. Those that wait for its process do not count.
func (w *workerRow) runs() int64 {
	if w.slot != nil {
		return int64(w.slot.Running())
	}
	return w.running.Load()
}

// mailboxSize returns the most jobs that the router assigns to the worker at a time. A worker
// process reports its own capacity, which is 0 until it is ready and grows while tasks are short.
func (w *workerRow) mailboxSize(slots int) int {
	if w.slot == nil {
		return slots
	}
	c := w.slot.Capacity()
	return min(c.Running, slots) + c.Queued
}

// suspect is what inspections tell of one that runs alone.
type suspect struct {
	deaths int
	since  time.Time
}

// workerTable holds a pool's workers by their index. It only grows.
type workerTable struct {
	list atomic.Pointer[[]*workerRow]
}

func (t *workerTable) all() []*workerRow {
	if list := t.list.Load(); list != nil {
		return *list
	}
	return nil
}

// grow adds the rows up to n-1, as fresh makes them.
func (t *workerTable) grow(n int, fresh func(i int) *workerRow) {
	for {
		old := t.list.Load()
		var list []*workerRow
		if old != nil {
			list = *old
		}
		if len(list) >= n {
			return
		}
		list = append(make([]*workerRow, 0, n), list...)
		for i := len(list); i < n; i++ {
			list = append(list, fresh(i))
		}
		if t.list.CompareAndSwap(old, &list) {
			return
		}
	}
}

// dispatcher gives waiting runs to workers: to the one that runs least. A suspect is a run
// under which a worker process has died: it gets a worker that runs nothing else. The
// dispatcher belongs to the router.
type dispatcher struct {
	pool       *pool
	ledger     *ledger
	balance    *credit.Balancer
	ahead      int // tasks that are worth queueing at each worker
	waiting    line
	turns      *turns // in place of waiting, if not nil
	alarm      alarm
	refreshing bool // copies are under way of runs that have not begun
	suspects   line
	poison     poisonQueues
	quarantine *quarantine.Planner
	view       []quarantine.Worker // room for one
}

func newDispatcher(p *pool, l *ledger) *dispatcher {
	d := &dispatcher{pool: p, ledger: l, balance: credit.NewBalancer(0, p.Slots), quarantine: quarantine.New(p.Quarantine.Slots, p.Slots)}
	d.turns = newTurns(&p.Pool)
	for i, w := range p.workers.all() {
		w.assigned.Store(0)
		w.kept.Store(false)
		w.alone.Store(nil)
		w.up, w.pid, w.start, w.stuck = false, nil, 0, 0
		d.balance.Grow(i + 1)
		for range d.excess(w) {
			d.take(i)
			w.stuck++
		}
	}
	return d
}

// worker is the row with that index, which may be new.
func (d *dispatcher) worker(i int) *workerRow {
	w := d.pool.grow(i)
	d.balance.Grow(i + 1)
	return w
}

// hear takes what a worker says of itself.
func (d *dispatcher) hear(message any) {
	switch m := message.(type) {
	case *workerUp:
		d.onUp(m)
	case *workerDown:
		d.onDown(m)
	case *workerAble:
		d.onAble(m)
	}
}

func (d *dispatcher) onUp(m *workerUp) {
	w := d.worker(m.worker)
	if m.start <= w.start {
		return
	}
	d.takeBack(m.worker) // in case its end was never told
	w.pid, w.start = m.pid, m.start
	d.open(m.worker)
}

func (d *dispatcher) onDown(m *workerDown) {
	if m.start == d.worker(m.worker).start {
		d.close(m.worker)
	}
}

// onAble handles a change of the capacity of a slot.
func (d *dispatcher) onAble(m *workerAble) {
	switch w := d.worker(m.worker); {
	case w.pid == nil || !w.pid.Equal(m.pid): // of an earlier generation, or before it is up
	case m.able:
		d.open(m.worker)
	default:
		d.close(m.worker)
	}
}

func (d *dispatcher) open(i int) {
	w := d.worker(i)
	if w.slot != nil {
		// Read from the slot: it may have reported a change before the worker was up.
		c := w.slot.Capacity()
		d.balance.SetCapacity(i, c.Running, c.Queued)
	}
	if w.up {
		return
	}
	w.up = true
	d.pool.up.Add(1)
	if !d.quarantine.Keeps(i) {
		d.balance.Up(i)
	}
	if d.pool.noWorkers.CompareAndSwap(true, false) {
		d.pool.send(d.pool.broker, &intakeChanged{pool: d.pool})
	}
}

func (d *dispatcher) close(i int) {
	if w := d.worker(i); w.up {
		w.up = false
		d.pool.up.Add(-1)
		d.balance.Down(i)
	}
	d.takeBack(i)
}

// takeBack puts what a worker has not begun at the head of the line. What it has begun
// reports by itself.
func (d *dispatcher) takeBack(i int) {
	d.ledger.each(func(x *run) {
		if x.stage == assigned && x.worker == i && d.revoke(x) {
			d.renew(x)
		}
	})
}

// revoke takes a run back from its worker unless its task has begun.
func (d *dispatcher) revoke(x *run) bool {
	if !x.state.CompareAndSwap(stateQueued, stateRevoked) {
		return false
	}
	d.pool.throttle.leave(x)
	d.free(x)
	return true
}

// renew puts the deliveries of x, which is with no worker any more, at the head of the line.
func (d *dispatcher) renew(x *run) {
	fresh := x.renewed(d.pool.generation.Load())
	d.ledger.replace(x, fresh)
	d.lineOf(fresh).pushFront(fresh)
}

// lineOf is where x waits for a worker.
func (d *dispatcher) lineOf(x *run) *line {
	if x.suspicion != unsuspected {
		return &d.poison.lines[x.suspicion]
	}
	if x.deaths > 0 && d.pool.quarantines() {
		return &d.suspects
	}
	if d.turns != nil {
		return d.turns.lineOf(x)
	}
	return &d.waiting
}

// others is how many runs wait that are no suspects.
func (d *dispatcher) others() int { return d.ledger.count[waiting] - d.suspects.n - d.poison.len() }

// next gives runs to workers as long as there are both, and returns how many.
func (d *dispatcher) next() (n int) {
	n, open := d.runPoison()
	if !open {
		d.count()
		return n
	}
	n += d.runSuspects()
	for d.turns != nil && d.takeTurn() {
		n++
	}
	for d.waiting.n > 0 {
		i, ok := d.balance.Acquire(d.maxQueued())
		if !ok {
			break
		}
		d.quarantine.Assigned()
		d.assign(d.waiting.pop(), i)
		n++
	}
	d.count()
	return n
}

// takeTurn gives a worker the first run in the order of turns that may begin, if it can.
func (d *dispatcher) takeTurn() bool {
	throttled := 0
	for l := range d.turns.all {
		i, ok := d.balance.Acquire(d.maxQueued())
		if !ok {
			break
		}
		if d.enter(&l.line) {
			d.quarantine.Assigned()
			d.assign(d.turns.take(l), i)
			return true
		}
		d.balance.Release(i)
		throttled += l.n
	}
	d.pool.throttle.waiting.Store(int64(throttled))
	d.pool.throttle.fit(d.begun())
	return false
}

// maxQueued is how many tasks may wait at a busy worker, if its slot has room for them.
func (d *dispatcher) maxQueued() int {
	if d.pool.throttle.gate != nil {
		return 0 // a queued task would begin later than the throttle has counted it
	}
	return d.ahead
}

// setAhead divides the tasks that the pool finishes in a moment among its workers.
func (d *dispatcher) setAhead(all int) {
	d.ahead = all / max(int(d.pool.up.Load()), 1)
}

func (d *dispatcher) count() {
	d.pool.suspects.Store(int64(d.suspects.n + d.poison.len()))
	d.pool.backlog.Store(int64(d.ledger.count[waiting]))
}

// take notes that a slot of a worker is taken, which may be down.
func (d *dispatcher) take(i int) {
	d.balance.Take(i)
	d.pool.workers.all()[i].assigned.Add(1)
}

func (d *dispatcher) release(i int) {
	d.balance.Release(i)
	d.pool.workers.all()[i].assigned.Add(-1)
}

// assign sends x to a worker of which it has taken a slot.
func (d *dispatcher) assign(x *run, i int) {
	w := d.pool.workers.all()[i]
	w.assigned.Add(1)
	x.worker = i
	d.ledger.move(x, assigned)
	if d.pool.Timeout > 0 {
		x.until = time.Now().Add(d.pool.Timeout + d.pool.AbandonAfter)
	}
	d.pool.system.Send(w.pid, (*assign)(x))
}

// free is called when a worker has done with x, before the verdict on it is carried out.
func (d *dispatcher) free(x *run) {
	d.release(x.worker)
	d.leaveQuarantine(x)
}

// abandon frees the slot of a task that is not waited for any more, unless the worker has
// lost as many goroutines as it has slots already: then the slot stays taken, so that a
// pool of stuck handlers cannot grow without bound.
func (d *dispatcher) abandon(x *run) {
	w := d.pool.workers.all()[x.worker]
	d.leaveQuarantine(x)
	if w.abandoned.Add(1) > int64(d.maxAbandoned()) {
		w.stuck++
		return
	}
	d.release(x.worker)
	d.pool.system.Send(w.pid, &abandon{x})
}

// maxAbandoned is how many abandoned tasks of a worker do not keep their slots. A process has
// no room for another task until the abandoned one has ended, at the latest with the process.
func (d *dispatcher) maxAbandoned() int {
	if d.pool.Mode == Process {
		return 0
	}
	return d.pool.Slots
}

// excess is how many slots the abandoned tasks of w should keep and do not.
func (d *dispatcher) excess(w *workerRow) int {
	return max(int(w.abandoned.Load())-d.maxAbandoned(), 0) - w.stuck
}

// over is called when an abandoned task has ended: the slot that it has kept is free.
func (d *dispatcher) over(x *run) {
	w := d.worker(x.worker)
	for d.excess(w) < 0 {
		w.stuck--
		d.release(x.worker)
		// The thread that x has freed may be an old one, and the present one stuck.
		d.pool.system.Send(w.pid, &abandon{x})
	}
}

// runSuspects carries out what the quarantine decides, and returns how many suspects run.
func (d *dispatcher) runSuspects() (n int) {
	if d.suspects.n == 0 && d.quarantine.Idle() {
		return 0
	}
	d.view = d.view[:0]
	rows := d.pool.workers.all()
	d.balance.Grow(len(rows))
	for i, w := range rows {
		// What runs although it was abandoned counts as well.
		d.view = append(d.view, quarantine.Worker{Up: w.up, Busy: max(d.balance.Depth(i), int(w.running.Load()))})
	}
	for _, a := range d.quarantine.Next(quarantine.View{Suspects: d.suspects.n, Others: d.others(), Workers: d.view}) {
		w := rows[a.Worker]
		w.kept.Store(a.Do != quarantine.Free)
		switch a.Do {
		case quarantine.Keep:
			d.balance.Down(a.Worker)
		case quarantine.Free:
			if w.up {
				d.balance.Up(a.Worker)
			}
		case quarantine.RunAlone:
			d.balance.Down(a.Worker)
			if !d.enter(&d.suspects) {
				d.quarantine.Postponed(a.Worker)
				continue
			}
			d.runAlone(d.suspects.pop(), a.Worker)
			n++
		}
	}
	return n
}

// runAlone gives a suspect to a worker that has nothing else.
func (d *dispatcher) runAlone(x *run, i int) {
	x.alone = true
	d.pool.workers.all()[i].alone.Store(&suspect{x.deaths, time.Now()})
	d.pool.counters.quarantined.Add(1)
	d.pool.log.Info("a suspect runs alone", "task_id", x.name(d.pool), "worker", d.pool.workerID(i), "lost", x.deaths)
	d.tell(EventQuarantined, x.name(d.pool), fmt.Sprintf("runs alone in %s: its worker died %s", d.pool.workerID(i), times(x.deaths)))
	d.balance.Take(i)
	d.assign(x, i)
}

// leaveQuarantine tells what the run of a suspect has shown. A run that was taken over from
// the router before us is not in this quarantine.
func (d *dispatcher) leaveQuarantine(x *run) {
	if !x.alone || x.generation != d.pool.generation.Load() {
		return
	}
	d.quarantine.Left(x.worker)
	d.pool.workers.all()[x.worker].alone.Store(nil)
	if x.state.Load() != stateDone {
		return
	}
	switch v := &x.verdict; {
	case v.action == ackIt:
		d.pool.counters.cleared.Add(1)
		d.tell(EventCleared, d.pool.id(x), fmt.Sprintf("has succeeded, alone; its worker had died %s", times(x.deaths)))
	case v.action == deadLetterIt && v.reason == reasonLost:
		d.pool.counters.convicted.Add(1)
		d.tell(EventConvicted, d.pool.id(x), fmt.Sprintf("is a dead letter: its worker died %s, the last time with nothing else in it", times(v.deaths)))
	}
}

func (d *dispatcher) tell(t supervisor.EventType, id, what string) {
	d.pool.tell(supervisor.Event{Type: t, Error: "task " + id + " " + what})
}

// quarantines reports whether suspects of the pool run alone. With one task at a
// time all do.
func (p *pool) quarantines() bool {
	if p.Mode != Process || p.Quarantine.Slots < 0 {
		return false
	}
	o := p.latest.Load()
	return o != nil && o.Concurrency > 1
}

// deathsUnder is how many worker processes have died under the task of a delivery.
func (p *pool) deathsUnder(d *broker.Delivery) int {
	if p.Process == nil {
		return 0
	}
	return count(d.Headers[headerLost], 0)
}

// name is the id of a run whose message has not been decoded.
func (x *run) name(p *pool) string {
	return cmp.Or(x.message.MessageID, p.Name+"#"+strconv.FormatInt(x.number, 10))
}

func times(n int) string {
	if n == 1 {
		return "once"
	}
	return strconv.Itoa(n) + " times"
}

// inspectQuarantine tells of a worker what it has to do with suspects.
func (w *workerRow) inspectQuarantine(n *supervisor.Node) {
	if !w.kept.Load() {
		return
	}
	n.Quarantine = &supervisor.Quarantine{Kept: true}
	if alone := w.alone.Load(); alone != nil {
		n.Quarantine.Lost, n.Quarantine.Since = alone.deaths, &alone.since
	}
}

// inspectQuarantine tells of a router how many suspects there are.
func (p *pool) inspectQuarantine(n *supervisor.Node) {
	q := supervisor.Quarantine{Waiting: p.suspects.Load()}
	for _, w := range p.workers.all() {
		if w.alone.Load() != nil {
			q.Running++
		}
	}
	if q != (supervisor.Quarantine{}) {
		n.Quarantine = &q
	}
}
