package e2e_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// This file starts two commands at the same moment, and compares the result with both orders in which they could run.

const pairJobs = 120

// queueCommand is a command line, and a model of its effect.
type queueCommand struct {
	line    string
	selects string // the beginning of the ids; an id begins with its task, a or b
	field   string // the JSON field that counts the selected messages; "" if the command lists them
	to      string // the queue that they go to, removed, or "" if they stay
}

const removed = "(removed)"

// commandGroup has the commands that take messages from the same queues.
type commandGroup struct {
	queues   []string // the messages start in the first
	route    func() (exchange, key string, headers amqp091.Table)
	commands []queueCommand // the pairs of the first one with the next two are not extended tests
}

// pairOutcome is what two commands have reported, and the sorted ids that are left in each queue.
type pairOutcome struct {
	Counts [2]int
	Left   map[string][]string
}

func pairID(i int) string { return fmt.Sprintf("%c%03d", 'a'+i%2, i) }

func delayedCommands() commandGroup {
	first := delayqueue.DelayQueue(orderLevel, 9)
	later := delayqueue.DelayQueue(orderLevel, 15) // a scan reads this one earlier
	return commandGroup{
		queues: []string{first, later},
		route: func() (string, string, amqp091.Table) {
			wait := delayqueue.Wait(orderLevel, 9)
			exchange, key := delayqueue.Route(wait, "work")
			return exchange, key, amqp091.Table{delayqueue.HeaderETA: time.Now().Add(wait).UTC().Format(delayqueue.ETAFormat)}
		},
		commands: []queueCommand{
			{"delayed cancel --task a --yes", "a", "cancelled", removed},
			{"delayed reschedule --task a --in 511s --yes", "a", "rescheduled", later},
			{"delayed list -n 1000", "", "", ""},
			{"delayed cancel --task b --yes", "b", "cancelled", removed},
			{"delayed cancel a100", "a100", "cancelled", removed},
			{"delayed show a100", "a100", "", ""},
			{"queue purge work --yes", "none", "messages", removed}, // it looks for deferred jobs in the delay queues
		},
	}
}

func deadLetterCommands() commandGroup {
	dead := instance.Dead("work")
	return commandGroup{
		queues: []string{dead},
		route: func() (string, string, amqp091.Table) {
			return "", dead, amqp091.Table{"x-reason": "max_attempts", "x-queue": "work"}
		},
		commands: []queueCommand{
			{"dlq replay work --task a --yes", "a", "replayed", "work"},
			{"dlq drop work --task b --yes", "b", "dropped", removed},
			{"queue purge --yes " + dead, "", "messages", removed},
			{"dlq drop work --id a100 --yes", "a100", "dropped", removed},
			{"dlq list work", "", "ready", ""},
			{"dlq groups work", "", "count", ""},
			{"dlq show work a100", "a100", "", ""},
			{"dlq export work letters.jsonl", "", "exported", ""},
			{"queue peek -n 1000 " + dead, "", "", ""},
		},
	}
}

// classicQueueCommands uses a classic queue, which does not count a reader as a consumer.
func classicQueueCommands() commandGroup {
	return commandGroup{
		queues: []string{"work"},
		route:  func() (string, string, amqp091.Table) { return "", "work", nil },
		commands: []queueCommand{
			{"queue peek work -n 1000", "", "", ""},
			{"queue purge work --yes", "", "messages", removed},
			{"queue delete work --yes", "", "messages", removed},
			{"dlq drop --as-is work --task b --yes", "b", "dropped", removed},
		},
	}
}

// inOrder returns the outcome if the commands with these indexes run one after the other.
func (g commandGroup) inOrder(pair [2]queueCommand, order ...int) pairOutcome {
	out := pairOutcome{Left: map[string][]string{}}
	for n := range pairJobs {
		queue := g.queues[0]
		for _, i := range order {
			if !slices.Contains(g.queues, queue) || !strings.HasPrefix(pairID(n), pair[i].selects) {
				continue
			}
			out.Counts[i]++
			if pair[i].to != "" {
				queue = pair[i].to
			}
		}
		if queue != removed {
			out.add(queue, pairID(n))
		}
	}
	return out
}

func (o *pairOutcome) add(queue, id string) {
	o.Left[queue] = append(o.Left[queue], id)
	slices.Sort(o.Left[queue])
}

// reported returns the number of messages in a command's JSON output.
func (c queueCommand) reported(output string) (n int) {
	var rows []map[string]any
	if json.Unmarshal([]byte(output), &rows) != nil {
		_ = json.Unmarshal([]byte("["+output+"]"), &rows) // one object, or no output
	}
	if c.field == "" {
		return len(rows)
	}
	for _, row := range rows {
		count, _ := row[c.field].(float64)
		n += int(count)
	}
	return n
}

func (g commandGroup) fill(t *testing.T, r *instance.Queues) {
	t.Helper()
	exchange, key, headers := g.route()
	for n := range pairJobs {
		p := amqp091.Publishing{MessageId: pairID(n), Headers: headers, Body: fmt.Appendf(nil, `{"task": %q}`, pairID(n)[:1])}
		if err := r.Ch.PublishWithContext(t.Context(), exchange, key, true, false, p); err != nil {
			t.Fatal(err)
		}
	}
	r.Holds(g.queues[0], pairJobs)
}

func (g commandGroup) runPair(t *testing.T, r *instance.Queues, pair [2]queueCommand) {
	t.Helper()
	g.fill(t, r)
	var running [2]*instance.Process
	for i, c := range pair {
		running[i] = instance.Spawn(t, t.TempDir(), nil, nil, strings.Fields(c.line+" -o json --url "+r.URL)...)
	}
	got := pairOutcome{Left: map[string][]string{}}
	for i, p := range running {
		code := p.WaitUpTo(testenv.CommandTimeout)
		got.Counts[i] = pair[i].reported(p.Stdout.String())
		foundNothing := code == 1 && got.Counts[i] == 0 && strings.Contains(p.Stderr.String(), "no such")
		if code != 0 && !foundNothing {
			t.Errorf("%s: got exit status %d, want 0: %s", pair[i].line, code, p.Stderr)
		}
	}
	r.Declare("work", nil) // it may have been deleted
	for _, queue := range append([]string{"work"}, g.queues...) {
		for _, d := range r.Drain(queue) {
			got.add(queue, d.MessageId)
		}
	}
	if diff := cmp.Diff(g.inOrder(pair, 0, 1), got); diff != "" && !cmp.Equal(g.inOrder(pair, 1, 0), got) {
		t.Errorf("got the counts %v, and an outcome that fits neither order (-want for the first order +got):\n%s", got.Counts, diff)
	}
}

func TestCommandsOnTheSameQueuesTakeTurns(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		r.Declare("work", nil)
		r.Declare(instance.Dead("work"), amqp091.Table{"x-queue-type": "quorum"})
		declareDelayQueues(t, r.URL)
		for _, g := range []commandGroup{delayedCommands(), deadLetterCommands(), classicQueueCommands()} {
			for i, first := range g.commands {
				for j := i; j < len(g.commands); j++ {
					t.Run(first.line+" and "+g.commands[j].line, func(t *testing.T) {
						if i > 0 || j == 0 || j > 2 {
							testenv.Extended(t)
						}
						g.runPair(t, instance.Dial(t, r.URL), [2]queueCommand{first, g.commands[j]})
					})
				}
			}
		}
	})
}

func TestAReplayLocksItsQueueUntilItIsKilled(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		work := declareWithDeadLetters(r)
		for n := range 3 {
			putDeadLetter(r, work, pairID(n), "max_attempts", "failed", nil)
		}
		replay := instance.Spawn(t, t.TempDir(), nil, nil, "dlq", "replay", work, "--all", "--yes", "--rate", "1/h", "--url", r.URL)
		r.Holds(work, 1)
		refused := queue(t, r, "delete", "--yes", "--if-empty", "--if-unused", instance.Dead(work)).Want(t, 1)
		instance.Contains(t, refused.Stderr, "in use by another command")
		replay.Kill()
		instance.Command(t, nil, "dlq", "drop", work, "--all", "--yes", "--url", r.URL).Want(t, 0)
		r.Holds(instance.Dead(work), 0)
	})
}

func TestACarefulDeleteLeavesAQueueWhoseJobIsRunning(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		name := r.Name("work")
		endpoint := instance.NewEndpoint(t)
		endpoint.Hold()
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: instance.Hook(name, endpoint.URL, "")})
		r.Task(name, "hook", 1)
		endpoint.HasBegun(t, 1)
		a.Look(0, "pause", "p")
		if got := queue(t, r, "delete", "--yes", "--if-empty", "--if-unused", name); got.Code != 1 {
			t.Errorf("got %+v, want exit status 1", got)
		}
		a.Kill()
		endpoint.Release()
		r.Holds(name, 1)
	})
}
