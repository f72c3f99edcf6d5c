package jobstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// This file tests the repair commands on ids that have several messages.

// repairScene is an instance with the tasks of testdata/ids.py in the pool work, and the pool plain without records.
type repairScene struct {
	*instance.App
	t       *testing.T
	queues  *instance.Queues
	sender  *publisher.Publisher
	charges string
}

func startRepairScene(t *testing.T, r *instance.Queues) *repairScene {
	s := &repairScene{t: t, queues: r, charges: filepath.Join(t.TempDir(), "charges")}
	process := must(json.Marshal(map[string]any{
		"command": []string{testenv.Program(t, "python3"), testenv.File(t, "test/jobstore/testdata/ids.py")},
		"env":     map[string]string{"CHARGES": s.charges, "PYTHONPATH": testenv.File(t, "sdk/python"), "PYTHONDONTWRITEBYTECODE": "1"},
	}))(t)
	s.App = instance.Start(t, instance.Setup{URL: r.URL, Top: sqliteStore(t, ""), Pools: fmt.Sprintf(
		"work: {store: true, mode: process, workers: 1, start_timeout: 2m, retry: {max_attempts: 1}, process: %s}\n"+
			"plain: {retry: {max_attempts: 1}, tasks: {fail: {builtin: fail}}}\n", process)})
	s.sender = must(publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: r.URL}}))(t)
	t.Cleanup(func() { _ = s.sender.Close(context.Background()) })
	s.setFailing(true)
	return s
}

func (s *repairScene) setFailing(fails bool) {
	if fails {
		want(s.t, "the error", os.WriteFile(s.charges+".fail", nil, 0o600), nil)
	} else {
		want(s.t, "the error", os.Remove(s.charges+".fail"), nil)
	}
}

// inWork returns a job whose sends wait longer for their records, because the instance may be slow.
func inWork(task string) magne.Job[int] {
	return magne.Job[int]{Name: task, Queue: "work", RecordQueued: true}
}

func (s *repairScene) send(task, id string, amount int, options ...magne.Option) {
	s.t.Helper()
	must(inWork(task).Send(s.t.Context(), s.sender, amount, append(options, magne.ID(id))...))(s.t)
}

// await waits until an id has a job with an amount in a state.
func (s *repairScene) await(id string, amount int, state jobstore.State) {
	s.t.Helper()
	awaitStatus(s.t, s.App, id, func(r jobstore.Record) bool {
		return r.State == state && strings.Contains(r.Args, fmt.Sprintf("[%d]", amount))
	})
}

// fail gives an id a dead letter for each amount.
func (s *repairScene) fail(id string, amounts ...int) {
	s.t.Helper()
	for _, amount := range amounts {
		s.send("charge", id, amount)
		s.await(id, amount, jobstore.Failed)
	}
}

// run runs a command, and returns both of its outputs.
func (s *repairScene) run(code int, args ...string) string {
	s.t.Helper()
	out := instance.Command(s.t, nil, append(args, "-c", s.Config)...).Want(s.t, code)
	return out.Stdout + out.Stderr
}

// runDelayed repeats a command until it finds a message, because one that is moving to the next delay queue is not found.
func (s *repairScene) runDelayed(wanted string, args ...string) (out instance.Result) {
	s.t.Helper()
	testenv.Eventually(s.t, "the command prints "+wanted, func() (bool, any) {
		out = instance.Command(s.t, nil, append(append([]string{"delayed"}, args...), "-c", s.Config)...)
		return strings.Contains(out.Stdout+out.Stderr, wanted), out
	})
	return out
}

func (s *repairScene) letters(id string) []dlq.Letter {
	s.t.Helper()
	return instance.Decode[[]dlq.Letter](s.t, instance.Command(s.t, nil, "dlq", "show", "work", id, "-o", "json", "-c", s.Config).Stdout)
}

// hasCharged compares the amounts of all successful runs of an id.
func (s *repairScene) hasCharged(id string, amounts ...string) {
	s.t.Helper()
	text, _ := os.ReadFile(s.charges) // it is missing before the first charge
	var got []string
	for line := range strings.Lines(string(text)) {
		if amount, ok := strings.CutPrefix(strings.TrimSpace(line), id+" "); ok {
			got = append(got, amount)
		}
	}
	if !slices.Equal(got, amounts) {
		s.t.Errorf("got the charges %v for %s, want %v", got, id, amounts)
	}
}

func TestAnIDMeansTheDeadLetterOfItsJob(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		s := startRepairScene(t, r)
		for _, id := range []string{"replayed", "dropped", "edited", "unchecked"} {
			s.fail(id, 50000, 500)
		}
		for _, id := range []string{"restored", "replaced", "succeeded", "alone"} {
			s.fail(id, 50000)
		}
		must(magne.Then(inWork("charge").With(0, magne.ID("chain")), inWork("charge").With(8)).Send(t.Context(), s.sender))(t)
		s.await("chain", 8, jobstore.Failed)
		s.setFailing(false)

		shown := s.letters("replayed")
		want(t, "obsolete dead letters", fmt.Sprint(len(shown), shown[0].Obsolete, shown[1].Obsolete), "2 false true")
		exported := must(dlq.Decode([]byte(instance.Command(t, nil, "dlq", "export", "work", "-", "--id", "replayed", "-c", s.Config).Want(t, 0).Stdout)))(t)
		instance.Contains(t, string(exported.Body), "[500]")
		instance.Contains(t, s.run(0, "dlq", "replay", "work", "--id", "replayed", "--dry-run"), "would replay 1 of", "left 1 other")
		instance.Contains(t, s.run(0, "dlq", "replay", "work", "--id", "replayed", "--id", "chain"), "replayed 2 of", "left 1 other")
		s.await("replayed", 500, jobstore.Done)
		s.await("chain", 8, jobstore.Done)
		instance.Contains(t, s.run(0, "dlq", "drop", "work", "--id", "replayed", "--yes"), "dropped 1 of", "1 obsolete")
		s.hasCharged("replayed", "500")

		instance.Contains(t, s.run(0, "dlq", "drop", "work", "--id", "dropped", "--yes"), "dropped 1 of", "left 1 other")
		want(t, "the dead letter that is left is obsolete", s.letters("dropped")[0].Obsolete, true)

		instance.CommandIn(t, s.Dir, []string{`VISUAL=sed -i.old s/\\[500\\]/[600]/`, "TMPDIR=" + t.TempDir()}, nil, "dlq", "edit", "work", "edited", "-c", s.Config).Want(t, 0)
		s.run(0, "dlq", "drop", "work", "--id", s.letters("edited")[1].Key, "--yes")
		s.run(0, "dlq", "replay", "work", "--id", "edited")
		s.await("edited", 600, jobstore.Done)

		s.send("charge", "succeeded", 500)
		s.await("succeeded", 500, jobstore.Done)
		instance.Contains(t, s.run(1, "dlq", "replay", "work", "--id", "succeeded", "--dry-run"), "would replay 0", "--force")
		instance.Contains(t, s.run(1, "dlq", "replay", "work", "--id", "succeeded"), "replayed 0", "job succeeded is done", "--force")
		s.run(0, "dlq", "replay", "work", "--id", "succeeded", "--force")
		s.await("succeeded", 50000, jobstore.Done)

		s.send("charge", "restored", 500, magne.In(time.Hour))
		s.send("charge", "replaced", 500, magne.In(time.Hour), magne.Replace())
		for _, id := range []string{"restored", "replaced"} {
			s.await(id, 500, jobstore.Waiting)
			s.Look(0, "job", "cancel", id)
			instance.Contains(t, s.run(0, "dlq", "replay", "work", "--id", id, "--dry-run"), "would replay 0", "would undo the cancellation of 1 job")
			instance.Contains(t, s.run(0, "dlq", "replay", "work", "--id", id), "replayed 0", "undid the cancellation of 1 job")
			s.runDelayed("rescheduled 1 of 1", "reschedule", id, "--in", "0s")
			s.await(id, 500, jobstore.Done)
			s.hasCharged(id, "500")
		}
		instance.Contains(t, s.run(1, "dlq", "replay", "work", "--id", "replaced", "--force"), "a later job has replaced it")
		instance.Contains(t, s.run(0, "dlq", "replay", "work", "--all", "--dry-run"), "would replay 2 of 6", "4 left out")

		for n := range 3 {
			r.Publish("plain", amqp091.Publishing{MessageId: "shared", Body: fmt.Appendf(nil, `{"task": "fail", "args": [%d]}`, n)})
		}
		r.Holds(instance.Dead("plain"), 3)
		s.Stop()
		instance.Contains(t, s.run(0, "dlq", "replay", "plain", "--id", "shared"), "replayed 3 of 3")

		for _, args := range [][]string{{"replay", "--force"}, {"drop", "--yes"}} {
			instance.Contains(t, s.run(1, "dlq", args[0], "work", "--id", "unchecked", args[1]), "different jobs", "no instance")
		}
		instance.Contains(t, s.run(0, "dlq", "replay", "work", "--id", "alone", "--id", "restored"), "replayed 2 of", "2 could not be checked")
		s.Again(t, instance.Setup{})
		s.await("alone", 50000, jobstore.Done)
		r.Holds(instance.Dead("work"), 5)
		s.hasCharged("restored", "500")
	})
}

func TestAnIDMeansTheDelayedMessageOfItsJob(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		s := startRepairScene(t, r)
		inAnHour := magne.In(time.Hour)
		s.fail("sent again", 1)
		s.send("order", "with steps", 1)
		s.await("with steps", 1, jobstore.Failed)
		s.send("persist", "retries", 1)
		s.send("rest", "sleeps", 1)
		s.send("ask", "asks", 1)
		for _, id := range []string{"retries", "sleeps", "asks"} {
			awaitStatus(t, s.App, id, func(r jobstore.Record) bool { return len(r.WaitsFor) > 0 })
		}
		s.setFailing(false)

		s.send("charge", "moved", 1, inAnHour, magne.Replace())
		s.send("charge", "moved", 2, inAnHour, magne.Replace())
		s.runDelayed("(later, replaced", "show", "moved")
		s.runDelayed("rescheduled 1 of 1", "reschedule", "moved", "--in", "0s")
		s.await("moved", 2, jobstore.Done)

		for _, id := range []string{"moved chain", "cancelled chain"} {
			must(magne.Then(inWork("charge").With(0, magne.ID(id)), inWork("charge").With(8, inAnHour)).Send(t.Context(), s.sender))(t)
			s.runDelayed(id+".2", "show", id)
		}
		s.runDelayed("rescheduled 1 of 1", "reschedule", "moved chain", "--in", "0s")
		s.await("moved chain", 8, jobstore.Done)
		s.runDelayed("cancelled 1 job", "cancel", "cancelled chain")
		want(t, "a cancelled chain", must(jobsOf(s.App).Get(t.Context(), "cancelled chain"))(t).State, jobstore.Cancelled)

		for id, task := range map[string]string{"sent again": "charge", "with steps": "order"} {
			s.send(task, id, 1, inAnHour)
			s.await(id, 1, jobstore.Waiting)
			want(t, "the state after a cancellation", must(magne.Cancel(t.Context(), s.sender, id))(t).State, jobstore.Cancelled)
			s.runDelayed("1 job is cancelled, and does not run", "reschedule", id, "--in", "0s")
		}
		r.Holds(instance.Dead("work"), 4)
		s.hasCharged("sent again")
		s.hasCharged("with steps")

		s.send("charge", "deleted", 1, inAnHour)
		s.runDelayed("cancelled 1 job", "cancel", "deleted")
		_, err := inWork("charge").Send(t.Context(), s.sender, 1, magne.ID("deleted"))
		want(t, "an identical send is refused", errors.Is(err, publisher.ErrIDInUse), true)

		expires := time.Now().Add(2 * time.Hour).UTC()
		s.send("charge", "expires", 1, inAnHour, magne.Until(expires))
		want(t, "the exit status", s.runDelayed("expires at "+expires.Format(time.RFC3339), "reschedule", "expires", "--in", "3h").Code, 1)

		instance.Contains(t, s.runDelayed("retry of a step", "list", "--kind", "retry").Stdout, "the bank is closed")
		instance.Contains(t, s.run(1, "delayed", "cancel", "retries"), "job cancel")
		s.run(0, "delayed", "reschedule", "retries", "--in", "5h")
		want(t, "the retry is later", time.Until(must(jobsOf(s.App).Get(t.Context(), "retries"))(t).Due) > 4*time.Hour, true)
		out := instance.Command(t, nil, "delayed", "reschedule", "--all", "--in", "0s", "--yes", "-o", "json", "-c", s.Config).Want(t, 0)
		for _, m := range instance.Decode[messages.DelayedChange](t, out.Stdout).Messages {
			want(t, "a rescheduled job is "+m.ID, m.ID == "sleeps" || m.ID == "asks", false)
		}
		s.await("retries", 1, jobstore.Done)
		for _, id := range []string{"sleeps", "asks"} {
			want(t, id+" keeps its time", time.Until(must(jobsOf(s.App).Get(t.Context(), id))(t).Due) > 30*time.Minute, true)
		}
	})
}

func TestASearchByIDInALongQueue(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		const others = 1100
		s := startRepairScene(t, r)
		s.fail("corrected", 50000, 500)
		s.send("charge", "twice", 1, magne.In(time.Hour))
		s.send("charge", "twice", 1, magne.In(time.Hour))
		s.Look(0, "pause", "work")
		must(inWork("charge").SendMany(t.Context(), s.sender, make([]int, others), magne.In(time.Hour)))(t)
		s.runDelayed("rescheduled 2 of 2", "reschedule", "twice", "--in", "2h")

		replayOthers := []string{"dlq", "replay", "work"}
		for n := range others {
			id := fmt.Sprintf("%0200d", n) // together they exceed an AMQP frame
			replayOthers = append(replayOthers, "--id", id)
			want(t, "the error", r.Ch.PublishWithContext(t.Context(), "", instance.Dead("work"), false, false, amqp091.Publishing{
				MessageId: id, Body: []byte(`{"task": "charge", "args": [1]}`), Headers: amqp091.Table{"x-reason": "max_attempts", "x-queue": "work"},
			}), nil)
		}
		r.Holds(instance.Dead("work"), others+2)
		out := instance.Command(t, nil, "dlq", "replay", "work", "--id", "corrected", "-o", "json", "-c", s.Config).Want(t, 0)
		result := instance.Decode[messages.ReplayResult](t, out.Stdout)
		want(t, "replayed, left and read", fmt.Sprint(result.Replayed, result.Others, result.LookedAt), "1 1 2")
		s.await("corrected", 500, jobstore.Waiting)
		instance.Contains(t, s.run(0, replayOthers...), fmt.Sprint("replayed ", others, " of"))
	})
}
