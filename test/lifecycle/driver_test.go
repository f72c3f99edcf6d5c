package lifecycle

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
)

var queues = []string{"work", "other"}

// session carries out one sequence.
type session struct {
	*cluster
	history history
	paused  bool
}

// test carries out a sequence, lets all jobs end, and returns what happened with the violated rules.
func (c *cluster) test(ctx context.Context, steps []step, margin time.Duration) (h *history) {
	s := &session{cluster: c, history: history{margin: margin, startMargin: margin, final: map[string]status{}}}
	h = &s.history
	if inVirtualTime := c.stall != nil; inVirtualTime {
		h.startMargin = 30 * time.Millisecond // a few statements, and much less than the life of an early claim
	}
	c.began = time.Now()
	err := c.guarded(ctx, func(ctx context.Context) {
		c.start(ctx)
		for _, step := range steps {
			s.do(ctx, step)
		}
		s.finish(ctx)
	})
	h.runs = c.runs
	h.fillers = c.fillers
	if err != nil {
		h.violate("error", "%v", err)
		return h
	}
	h.check()
	return h
}

// guarded prepares the broker, calls f and stops the instances. It returns the error at which must has stopped f.
func (c *cluster) guarded(ctx context.Context, f func(context.Context)) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	defer func() {
		err = c.stop(ctx)
		switch v := recover().(type) {
		case nil:
		case unexpected:
			err = v
		default:
			panic(v)
		}
	}()
	c.declareDelays(ctx)
	f(ctx)
	return nil
}

// finish compares the views while jobs wait for a long time, and then makes those jobs due.
func (s *session) finish(ctx context.Context) {
	s.do(ctx, step{op: resume})
	if s.awaitRest(ctx) > 0 {
		s.compareViews(ctx)
		s.do(ctx, step{op: restart})
		s.compareViews(ctx)
	}
	for round := 0; s.awaitRest(ctx) > 0 && round < 20 && !s.waitsForLostJob(round); round++ {
		s.do(ctx, step{op: reschedule})
	}
	s.compareViews(ctx)
	s.history.dead = s.deadLetters(ctx)
	for _, id := range s.history.ids() {
		r := must(magne.Status(ctx, s.instances[0], id))
		s.history.final[id] = status{string(r.State), string(r.Result)}
	}
}

// waitsForLostJob reports whether the remaining messages presumably wait until the record of a lost job has expired.
func (s *session) waitsForLostJob(round int) bool { return round >= 8 && s.history.hasLostMessages() }

// awaitRest waits until no job has started or been about to start for a while, and returns the number of
// delayed messages. It gives up on jobs that keep returning to their queue, and leaves them to the model.
func (s *session) awaitRest(ctx context.Context) (delayed int) {
	for quiet, began := 0, s.now(); quiet < 2 && s.now()-began < 2*time.Minute; {
		elapse(2 * s.history.margin)
		if s.isWorking(ctx) {
			quiet = 0
			continue
		}
		all := s.delayed(ctx)
		delayed = len(all)
		quiet++
		if slices.ContainsFunc(all, func(m message) bool { return time.Until(m.due) < 15*time.Second }) || s.isWorking(ctx) {
			quiet = 0
		}
	}
	return delayed
}

func (s *session) isWorking(ctx context.Context) bool {
	var n int64
	check(s.db.QueryRowContext(ctx, "SELECT COUNT(*) FROM magne_suspended").Scan(&n))
	for _, m := range s.instances {
		for _, p := range m.System().Stats() {
			n += p.InFlight
		}
	}
	return n > 0
}

func (s *session) do(ctx context.Context, st step) {
	elapse(seconds(st.after))
	if st.behind != "" {
		s.sendFillers(ctx, st.behind)
	}
	e := &event{step: st, start: s.now()}
	m := s.instances[len(s.history.events)%len(s.instances)]
	switch st.op {
	case send, sendAgain, replace, unlessPending:
		s.send(ctx, m, e)
	case jobCancel, cancelHere, cancelAll:
		s.cancel(ctx, m, e)
	case signal:
		must(magne.Signal(ctx, m, st.id, "go", 1))
	case pause, resume:
		s.setPaused(ctx, st.op == pause)
	case restart:
		check(s.stop(ctx))
		s.start(ctx)
		s.paused = false
	case replayOne, replayAll, drop:
		s.changeDeadLetters(ctx, e)
	case delayedCancel, reschedule:
		s.changeDelayed(ctx, e)
	case list:
		s.delayed(ctx)
		s.deadLetters(ctx)
	case purge:
		e.changed = s.purge(ctx)
	case lose:
		admin := must(s.observer.Admin(ctx))
		e.changed = must(admin.Purge(ctx, "work")) > 0
		admin.Close(ctx)
	}
	e.end = s.now()
	s.history.events = append(s.history.events, e)
	if st.behind == mediumJobs || st.behind == longJobs {
		s.awaitLongFillers(e.start)
	}
}

func (s *session) cancel(ctx context.Context, m *magne.Runtime, e *event) {
	switch e.op {
	case jobCancel:
		if r := must(magne.Cancel(ctx, m, e.id)); r.State == store.Failed { // a later status may be that of the id's next job
			e.state = string(r.State)
			return
		}
	case cancelHere:
		if _, err := m.System().Cancel(ctx, e.id); !errors.Is(err, supervisor.ErrNotFound) {
			check(err)
		}
	case cancelAll:
		c := must(fleet.Dial(ctx, s.dialer))
		defer c.Close(ctx)
		must(c.All(ctx, fleet.Command{Op: fleet.OpCancel, On: e.id, Kept: true}))
		must(c.Leader(ctx, fleet.Command{Op: fleet.OpMark, On: e.id, Until: time.Now().Add(7 * 24 * time.Hour)}))
	}
	r := must(magne.Status(ctx, m, e.id))
	e.state = string(r.State)
	e.changed = r.CancelRequested && (r.State == store.Cancelled || r.State == store.Running)
}

func (s *session) setPaused(ctx context.Context, paused bool) {
	for _, m := range s.instances {
		if paused {
			check(m.System().Pause(ctx, "work"))
		} else if s.paused {
			check(m.System().Resume(ctx, "work"))
		}
	}
	s.paused = paused
}

// command runs the code behind a command. It is no error if that finds nothing, or leaves a dead letter that would not run.
func command(ctx context.Context, dialer amqp.Dialer, do func(*messages.Client) error) {
	err := messages.Open(ctx, messages.Options{Dialer: dialer}, do)
	for _, text := range []string{"no such dead letter", "no such message", " refused: dead letter ", "has dead letters of different jobs"} {
		if strings.Contains(fmt.Sprint(err), text) {
			return
		}
	}
	check(err)
}

// idsOf returns the id that an operation selects, or nil if it applies to all.
func idsOf(e *event) []string {
	if e.id == "" {
		return nil
	}
	return []string{e.id}
}

func (s *session) changeDeadLetters(ctx context.Context, e *event) {
	e.found = s.deadLetters(ctx)
	for _, queue := range queues {
		command(ctx, s.dialer, func(c *messages.Client) error {
			if e.op == drop {
				out, err := c.Drop(ctx, instance.Dead(queue), &dlq.Filter{IDs: idsOf(e)}, messages.DropOptions{})
				e.changed = e.changed || out.Dropped > 0
				return err
			}
			_, err := c.Replay(ctx, messages.DeadQueue{Name: instance.Dead(queue), Work: queue}, &dlq.Filter{IDs: idsOf(e)}, messages.ReplayOptions{Force: true})
			return err
		})
	}
}

func (s *session) changeDelayed(ctx context.Context, e *event) {
	command(ctx, s.dialer, func(c *messages.Client) (err error) {
		var out *messages.DelayedChange
		selected := &messages.DelayedFilter{IDs: idsOf(e)}
		if e.op == reschedule {
			out, err = c.Reschedule(ctx, selected, time.Now().Add(seconds(e.delay)).Truncate(time.Millisecond), false)
		} else {
			out, err = c.Cancel(ctx, selected, false)
		}
		e.changed = out != nil && out.Matched > 0
		return err
	})
}

func (s *session) purge(ctx context.Context) (changed bool) {
	command(ctx, s.dialer, func(c *messages.Client) error {
		changed = must(purgeWork(ctx, c)) > 0
		return nil
	})
	return changed
}

func purgeWork(ctx context.Context, c *messages.Client) (deleted int, err error) {
	results, err := c.Purge(ctx, []string{"work"}, func(string) bool { return true })
	for _, r := range results {
		deleted += r.Messages + r.Deferred
	}
	return deleted, err
}

func jobOf(d *broker.Delivery) int {
	var body struct{ Kwargs arguments }
	check(json.Unmarshal(d.Body, &body))
	return body.Kwargs.Job
}

func (s *session) deadLetters(ctx context.Context) (all []message) {
	for _, queue := range queues {
		command(ctx, s.observer, func(c *messages.Client) error {
			_, err := c.ListDead(ctx, instance.Dead(queue), &dlq.Filter{}, func(d *broker.Delivery, l *dlq.Letter) {
				all = append(all, message{id: l.ID, job: jobOf(d), reason: l.Reason})
			})
			return err
		})
	}
	return all
}

func (s *session) delayed(ctx context.Context) (all []message) {
	command(ctx, s.observer, func(c *messages.Client) error {
		_, err := c.ListDelayed(ctx, &messages.DelayedFilter{}, func(d *broker.Delivery, m *messages.DelayedMessage) {
			all = append(all, message{id: m.ID, job: jobOf(d), queue: m.Queue, reason: m.State, due: *cmp.Or(m.Due, new(time.Time)), retry: m.Error != ""})
		})
		return err
	})
	return all
}
