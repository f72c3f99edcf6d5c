package lifecycle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/queued"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/task"
)

// This file carries out the steps of a repair with the Go SDK and the code behind the commands.

// repair carries out sequences on one cluster, one after the other.
type repair struct {
	*cluster
	tasks repairTasks
	quiet time.Duration // for how long nothing must move after a step

	// These describe the current sequence.
	model  repairModel
	prefix string // of its ids
	steps  int
	dead   []letter // after the last step
	log    strings.Builder

	replaced time.Time // when a job was last sent with replace
}

// report is what a command has answered.
type report struct {
	count int
	shown []call
	err   error // why it has exited with 1
}

func (r report) String() string { return fmt.Sprint(r.count, r.shown, r.err) }

func (r *repair) start(ctx context.Context) {
	r.tasks.plans = map[int]repairStep{}
	r.tasks.retried = map[int]bool{}
	r.startWith(ctx, slots, func(*actors.Options) {}, r.tasks.roles)
}

// test carries out a sequence, and then repairs every job. It panics like must if a rule is violated.
func (r *repair) test(ctx context.Context, name string, steps []repairStep) {
	r.model = repairModel{jobs: map[string]*modelJob{}, sent: r.model.sent}
	r.prefix = name + "-"
	r.dead = nil
	r.log.Reset()
	for _, s := range slices.Concat(steps, []repairStep{{op: fix}, {op: resume}, {op: startAll}}) {
		r.do(ctx, s)
	}
	for _, j := range r.model.all() {
		for range 3 { // it may be cancelled while it is delayed, and then need a retry
			if j.stands != isDone && !j.deleted {
				r.do(ctx, repairStep{op: replayOne, id: j.id})
				r.do(ctx, repairStep{op: startNow, id: j.id})
			}
		}
		r.require(j.stands == isDone || j.deleted || j.conflicts, "the model has not repaired job %d", j.number)
	}
	r.do(ctx, repairStep{op: replayEverything}) // the dead letters that are left must not run
	r.clear(ctx)
}

// clear deletes the messages that a sequence has left.
func (r *repair) clear(ctx context.Context) {
	r.command(ctx, func(c *messages.Client) error {
		for _, queue := range queues {
			must(c.Drop(ctx, instance.Dead(queue), &dlq.Filter{}, messages.DropOptions{}))
		}
		_, err := c.Cancel(ctx, &messages.DelayedFilter{}, false)
		return err
	})
}

func (r *repair) do(ctx context.Context, s repairStep) {
	if !r.model.allows(s) {
		return
	}
	r.steps++
	fmt.Fprintf(&r.log, "%v,", s)
	t := transition{step: s, dead: r.dead}
	if s.op == delayedCancel || s.op == postpone || s.op == show || s.op == startAll {
		t.delayed = r.delayedLetters(ctx)
	}
	t.report = r.carryOut(ctx, s)
	r.awaitRest(ctx)
	r.verify(ctx, t)
}

func (r *repair) instance() *magne.Runtime { return r.instances[r.steps%len(r.instances)] }

func (r *repair) carryOut(ctx context.Context, s repairStep) (out report) {
	var ids []string
	if s.id != "" {
		ids = []string{r.prefix + s.id}
	}
	switch s.op {
	case send, sendDirectly, replace:
		out.err = r.send(ctx, s)
	case sendAgain:
		j := r.model.jobs[s.id]
		must(jobFor(j.repairStep, j.number, []magne.Option{magne.ID(ids[0]), magne.In(time.Hour)}).Send(ctx, r.instance()))
	case fix:
		r.tasks.locked(func() { r.tasks.fixed = r.model.sent })
	case pause, resume:
		r.setPaused(ctx, "other", s.op == pause)
	case jobCancel:
		if r.model.jobs[s.id].earlier != nil { // only its timestamp shows that it was sent first
			elapse(3 * time.Second)
		}
		must(magne.Cancel(ctx, r.instance(), ids[0]))
	case cancelAndUndo:
		r.setPaused(ctx, "work", true)
		must(magne.Cancel(ctx, r.instance(), ids[0]))
		out = r.replay(ctx, "work", dlq.Filter{IDs: ids})
		r.setPaused(ctx, "work", false)
	case replayOne, replayAll:
		out = r.replay(ctx, "work", dlq.Filter{IDs: ids})
	case replayCancelled:
		out = r.replay(ctx, "work", dlq.Filter{Reasons: []string{"cancelled"}})
	case replayMembers:
		out = r.replay(ctx, "other", dlq.Filter{Reasons: []string{"cancelled", "discarded"}})
	case replayEverything:
		out = r.replay(ctx, "work", dlq.Filter{})
		r.replay(ctx, "other", dlq.Filter{})
	default:
		out.err = r.command(ctx, func(c *messages.Client) error { return runCommand(ctx, c, s.op, ids, &out) })
	}
	return out
}

func runCommand(ctx context.Context, c *messages.Client, op string, ids []string, out *report) error {
	dead := instance.Dead("work")
	switch op {
	case drop:
		result, err := c.Drop(ctx, dead, &dlq.Filter{IDs: ids}, messages.DropOptions{})
		out.count = result.Dropped
		return err
	case duplicate:
		var file bytes.Buffer
		if _, err := c.Export(ctx, dead, &dlq.Filter{IDs: ids}, &file); err != nil {
			return err
		}
		_, err := c.Import(ctx, func(yield func(*broker.Publication, error) bool) {
			for line := range bytes.Lines(file.Bytes()) {
				d := must(dlq.Decode(line))
				out.shown = append(out.shown, callOf(d))
				if !yield(dlq.Copy(d, dead)) {
					return
				}
			}
		}, 0, 0)
		return err
	case show:
		_, deadErr := c.ListDead(ctx, dead, &dlq.Filter{IDs: ids}, func(d *broker.Delivery, _ *dlq.Letter) { out.shown = append(out.shown, callOf(d)) })
		_, err := c.FindDelayed(ctx, ids, func(d *broker.Delivery, _ *messages.DelayedMessage) { out.shown = append(out.shown, callOf(d)) })
		return errors.Join(deadErr, err)
	case delayedCancel:
		result, err := c.Cancel(ctx, &messages.DelayedFilter{IDs: ids}, false)
		out.count = *result.Cancelled
		return err
	}
	due := time.Now().Truncate(time.Millisecond)
	if op == postpone {
		due = due.Add(2 * time.Hour)
	}
	result, err := c.Reschedule(ctx, &messages.DelayedFilter{IDs: ids}, due, false)
	if result != nil {
		out.count = *result.Rescheduled - result.StillCancelled
	}
	return err
}

// command returns the error of a command that refuses or finds nothing. Any other ends the sequence.
func (r *repair) command(ctx context.Context, do func(*messages.Client) error) error {
	err := messages.Open(ctx, messages.Options{Dialer: r.dialer}, do)
	if explained, ok := errors.AsType[*exit.StatusError](err); !ok || explained.Status != exit.CodeError {
		check(err)
	}
	return err
}

func (r *repair) replay(ctx context.Context, queue string, selected dlq.Filter) (out report) {
	out.err = r.command(ctx, func(c *messages.Client) error {
		result, err := c.Replay(ctx, messages.DeadQueue{Name: instance.Dead(queue), Work: queue}, &selected, messages.ReplayOptions{})
		if result != nil {
			out.count = result.Replayed + result.Restored
		}
		return err
	})
	return out
}

// directSender neither checks an id nor writes a record.
type directSender struct{ *magne.Runtime }

func (s directSender) Send(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) error {
	return s.Runtime.Send(queued.Wanted{}.Context(ctx), queue, m, opts...)
}

// send returns an error if the id is in use.
func (r *repair) send(ctx context.Context, s repairStep) error {
	if s.op != replace { // a timestamp has no fractions of a second, so an earlier send would count as replaced
		elapse(time.Until(r.replaced.Add(3 * sameTime)))
	}
	r.model.sent++
	r.tasks.locked(func() { r.tasks.plans[r.model.sent] = s })
	options := []magne.Option{magne.ID(r.prefix + s.id)}
	if s.delayed {
		options = append(options, magne.In(time.Hour))
	}
	var to magne.Sender = r.instance()
	switch s.op {
	case replace:
		options = append(options, magne.Replace())
	case sendDirectly:
		to = directSender{r.instance()}
	}
	_, err := jobFor(s, r.model.sent, options).Send(ctx, to)
	if s.op == replace {
		r.replaced = time.Now()
	}
	if !errors.Is(err, publisher.ErrIDInUse) {
		check(err)
	}
	return err
}

func (r *repair) setPaused(ctx context.Context, pool string, paused bool) {
	for _, m := range r.instances {
		if paused {
			check(m.System().Pause(ctx, pool))
		} else {
			check(m.System().Resume(ctx, pool))
		}
	}
}

// awaitRest waits until the pools have had nothing to do for a while.
func (r *repair) awaitRest(ctx context.Context) {
	admin := must(r.observer.Admin(ctx))
	defer admin.Close(ctx)
	began := time.Now()
	for calm := 0; calm < 2; calm++ {
		elapse(r.quiet / 2)
		busy := must(admin.Queue(ctx, "work")).Ready > 0
		for _, m := range r.instances {
			for _, p := range m.System().Stats() {
				busy = busy || p.InFlight > 0
			}
		}
		if busy {
			calm = -1
		}
		r.require(time.Since(began) < time.Minute, "the pools do not come to rest")
	}
}

func callOf(d *broker.Delivery) call {
	var body struct{ Kwargs call }
	check(json.Unmarshal(d.Body, &body))
	return body.Kwargs
}

func (r *repair) deadLetters(ctx context.Context) (all []letter) {
	command(ctx, r.observer, func(c *messages.Client) error {
		_, err := c.ListDead(ctx, instance.Dead("work"), &dlq.Filter{}, func(d *broker.Delivery, l *dlq.Letter) {
			all = append(all, letter{call: callOf(d), reason: l.Reason})
		})
		return err
	})
	return all
}

// delayedLetters first lets short delays end. A member that was sent again has one while its first message runs.
func (r *repair) delayedLetters(ctx context.Context) (all []letter) {
	for began := time.Now(); ; elapse(r.quiet) {
		all = nil
		command(ctx, r.observer, func(c *messages.Client) error {
			_, err := c.ListDelayed(ctx, &messages.DelayedFilter{}, func(d *broker.Delivery, m *messages.DelayedMessage) {
				all = append(all, letter{call: callOf(d), due: *m.Due})
			})
			return err
		})
		if !slices.ContainsFunc(all, func(l letter) bool { return time.Until(l.due) < patience }) {
			return all
		}
		r.require(time.Since(began) < 2*patience, "%v do not leave the delay queues", all)
	}
}
