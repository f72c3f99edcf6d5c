package e2e_test

import (
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// replayReport is what dlq replay prints with -o json.
type replayReport struct {
	Queue                                     string
	Ready, Matched, Replayed, Refused, Failed int
	LookedAt                                  int `json:"looked_at"`
	To                                        map[string]int
	DryRun                                    bool `json:"dry_run"`
	Seconds                                   float64
}

// The selected dead letters run again, with headers that show their origin. The others stay.
func TestDlqReplay(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := declareWithDeadLetters(r)
		for i := range 30 {
			reason := []string{"timeout", "panic", "decode"}[i%3]
			putDeadLetter(r, queue, fmt.Sprint("id-", i), reason, fmt.Sprint("error ", i), amqp091.Table{
				"mine": amqp091.Table{"deep": []any{int8(1), amqp091.Table{"x": nil}}}, "x-magne-lost": int64(2), "x-autopsy": "killed",
				"x-death": []any{amqp091.Table{"queue": queue, "reason": "rejected", "count": int64(1)}},
			})
		}
		report := func(code int, args ...string) replayReport {
			t.Helper()
			got := dlqOf(t, r, append([]string{"replay", queue, "-o", "json"}, args...)...).Want(t, code)
			return instance.Decode[replayReport](t, got.Stdout)
		}
		if got := report(0, "--reason", "panic", "--dry-run"); got.Matched != 10 || got.To[queue] != 10 || got.Replayed != 0 || !got.DryRun || got.LookedAt != 30 {
			t.Errorf("dry run: got %+v", got)
		}
		r.Holds(instance.Dead(queue), 30)
		r.Holds(queue, 0)
		if got := report(0, "--reason", "panic"); got.Replayed != 10 || got.Matched != 10 || got.Ready != 30 || got.Refused+got.Failed != 0 {
			t.Errorf("by reason: got %+v", got)
		}
		seen := map[string]bool{}
		for _, d := range r.Take(queue, 10) {
			seen[d.MessageId] = true
			mine, _ := d.Headers["mine"].(amqp091.Table)
			if d.Headers["x-replays"] != int64(1) || d.Headers["x-first-reason"] != "panic" || d.Headers["x-first-seen"] != "2026-11-01T10:00:00Z" ||
				d.DeliveryMode != amqp091.Persistent || d.Type != "resize" || fmt.Sprint(mine["deep"]) != "[1 map[x:<nil>]]" {
				t.Fatalf("got %+v, want a persistent message of the type resize, with x-replays 1, the first reason and time, and the header mine unchanged", d)
			}
			if at, err := time.Parse(time.RFC3339, fmt.Sprint(d.Headers["x-replayed-at"])); err != nil || time.Since(at) > time.Hour {
				t.Fatalf("x-replayed-at: %v, %v", d.Headers["x-replayed-at"], err)
			}
			for _, name := range []string{"x-attempt", "x-reason", "x-error", "x-magne-lost", "x-autopsy", "x-death", "x-queue", "x-node"} {
				if v, has := d.Headers[name]; has {
					t.Fatalf("%s is %v", name, v)
				}
			}
		}
		if len(seen) != 10 {
			t.Errorf("got %v, want 10 different ids", seen)
		}
		if got := report(1, "--id", "id-0", "--id", "id-2", "--id", "id-1"); got.Replayed != 2 { // id-1 has been replayed already
			t.Errorf("by id: got %+v", got)
		}
		r.Take(queue, 2)
		groups := instance.Decode[[]deadGroup](t, dlqOf(t, r, "groups", queue, "-o", "json").Want(t, 0).Stdout)
		if len(groups) != 2 || groups[0].Count != 9 {
			t.Fatalf("groups: got %+v", groups)
		}
		if got := report(0, "--group", groups[0].Group, "--task", "resize", "--retry-steps"); got.Replayed != 9 {
			t.Errorf("by group: got %+v", got)
		}
		if h := r.Take(queue, 9)[0].Headers; h["x-magne-retry-steps"] != h["x-replays"] {
			t.Errorf("--retry-steps: got the headers %v", h)
		}
		other := queue + ".other"
		r.RemoveAtEnd(other)
		r.Declare(other, nil)
		if got := report(0, "--all", "--yes", "--to", other); got.Replayed != 9 || got.To[other] != 9 {
			t.Errorf("--to: got %+v", got)
		}
		r.Take(other, 9)
		r.Holds(instance.Dead(queue), 0)

		report(1, "--id", "no-such")
		if got := report(0, "--all"); got.Ready != 0 {
			t.Errorf("nothing there: got %+v", got)
		}
		for _, args := range [][]string{{}, {"--all", "--id", "a"}, {"--all", "--to", instance.Dead(queue)}, {"--all", "--rate", "fast"}, {"--all", "--max-replays", "0"}} {
			dlqOf(t, r, append([]string{"replay", queue}, args...)...).Want(t, 2)
		}
	})
}

// A replayed job has all its attempts again. If it fails again, its dead letter records both failures.
func TestDlqReplayRuns(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		name := r.Name("")
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, retry: {max_attempts: 2, initial: 1ms, max: 1ms}, tasks: {broken: {builtin: fail}}}", name)})
		instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "broken").Want(t, 0)
		a.Settled("p", 2)
		for round := range 4 {
			r.Holds(instance.Dead(name), 1)
			got := instance.Decode[[]deadLetter](t, instance.CommandIn(t, a.Dir, nil, nil, "dlq", "show", "p", "-c", a.Config, "-o", "json").Want(t, 0).Stdout)
			if len(got) != 1 || got[0].Reason != "max_attempts" || got[0].Attempts != 2 || got[0].Replays != round || round > 0 && got[0].FirstReason != "max_attempts" {
				t.Fatalf("round %d: got %+v", round, got)
			}
			code := 0
			if round == 3 {
				code = 1
			}
			said := instance.CommandIn(t, a.Dir, nil, nil, "dlq", "replay", "p", "-c", a.Config, "--all").Want(t, code)
			if round == 3 && !strings.Contains(said.Stderr, "3 times") {
				t.Errorf("the loop guard says: %s", said.Stderr)
			}
			if round < 3 {
				a.Settled("p", 2*(round+2))
			}
		}
		instance.CommandIn(t, a.Dir, nil, nil, "dlq", "replay", "p", "-c", a.Config, "--all", "--force").Want(t, 0)
		a.Settled("p", 10)
		r.Holds(instance.Dead(name), 1)
		a.Stop()
	})
}

// TestDlqUnroutable: nothing is removed when the destination is missing or full.
func TestDlqUnroutable(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := declareWithDeadLetters(r)
		for i := range 300 { // more than may be unconfirmed
			putDeadLetter(r, queue, fmt.Sprint(i), "timeout", "late", nil)
		}
		got := dlqOf(t, r, "replay", queue, "--all", "--to", "no-such-queue", "-o", "json").Want(t, 1)
		if report := instance.Decode[replayReport](t, got.Stdout); report.Replayed != 0 || report.Failed == 0 ||
			!strings.Contains(got.Stderr, "unroutable") || !strings.Contains(got.Stderr, "no-such-queue") || !strings.Contains(got.Stderr, "were not removed") {
			t.Errorf("got %+v\n%s\nwant none replayed, some failed, and an error with unroutable, no-such-queue and \"were not removed\"", report, got.Stderr)
		}
		dlqOf(t, r, "replay", queue, "--all", "--to", "no-such-queue", "--dry-run").Want(t, 1)
		r.Holds(instance.Dead(queue), 300)

		full := queue + ".full"
		r.RemoveAtEnd(full)
		r.Declare(full, amqp091.Table{"x-max-length": int32(5), "x-overflow": "reject-publish"})
		got = dlqOf(t, r, "replay", queue, "--all", "--to", full, "-o", "json").Want(t, 75)
		report := instance.Decode[replayReport](t, got.Stdout)
		if report.Replayed < 5 || report.Failed == 0 {
			t.Errorf("got %+v\n%s\nwant at least 5 replayed and some failed", report, got.Stderr)
		}
		r.Holds(full, report.Replayed)
		r.Holds(instance.Dead(queue), 300-report.Replayed)
	})
}

// counted are the messages in a queue by their id; they stay there.
func counted(r *instance.Queues, queue string, into map[string]int) {
	r.T.Helper()
	n := r.Ready(queue)
	ch := r.Channel()
	defer func() {
		_ = ch.Close() // puts them back
		r.Returned(queue, n)
	}()
	in, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		r.T.Fatal(err)
	}
	for i := range n {
		select {
		case d := <-in:
			into[d.MessageId]++
		case <-time.After(testenv.Timeout):
			r.T.Fatalf("%s: %d of %d messages came", queue, i, n)
		}
	}
}

// A replay gets SIGKILL three times and SIGINT once. Each message is always in one of the queues, and the
// duplicates are fewer than the window of unconfirmed copies.
func TestDlqReplayKilled(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := declareWithDeadLetters(r)
		const n = 2000
		fill(r, instance.Dead(queue), n, func(i int) amqp091.Publishing { return amqp091.Publishing{MessageId: fmt.Sprint(i)} })
		// The round at full speed is last, because on a busy machine it may replay everything before the signal.
		const interrupted, fullSpeed = 2, 3
		twice := 0
		for round := range 4 {
			before := r.Ready(queue)
			args := []string{"dlq", "replay", "--url", r.URL, queue, "--all"}
			if round != fullSpeed {
				args = append(args, "--rate", "200/s")
			}
			p := instance.Spawn(t, t.TempDir(), nil, nil, args...)
			testenv.Eventually(t, "some are replayed", func() (bool, any) {
				got := r.Ready(queue)
				return got >= before+50, got
			})
			if round != interrupted {
				_ = p.Cmd.Process.Kill() // it may have finished
				if code := p.Wait(); code > 0 {
					t.Errorf("round %d: exit %d: %s", round, code, p.Stderr.Tail())
				}
			} else {
				p.Signal(syscall.SIGINT)
				if code := p.Wait(); code != 1 || !strings.Contains(p.Stderr.String(), "interrupted") {
					t.Errorf("INT: exit %d: %s", code, p.Stderr.Tail())
				}
			}
			now := 0
			for id, c := range settledDown(r, queue, n) {
				if c > 1 {
					now++
				}
				if c > 2+round {
					t.Errorf("message %s is there %d times", id, c)
				}
			}
			if round == interrupted && now > twice {
				t.Errorf("an interrupted command has left copies of %d letters that are still there", now-twice)
			}
			if now-twice > 256 {
				t.Errorf("round %d: %d more messages are there twice", round, now-twice)
			}
			twice = now
			t.Logf("round %d: %d replayed, %d there twice", round, r.Ready(queue), twice)
		}
		dlqOf(t, r, "replay", queue, "--all").Want(t, 0)
		r.Holds(instance.Dead(queue), 0)
		total := map[string]int{}
		counted(r, queue, total)
		if len(total) != n {
			t.Errorf("in the end: %d of %d", len(total), n)
		}
	})
}

// settledDown counts the copies of n messages in a queue and its dead-letter queue. Quorum queues requeue
// slowly, so it waits for the messages to return both before and after counting.
func settledDown(r *instance.Queues, queue string, n int) (total map[string]int) {
	r.T.Helper()
	ready := func() int { return r.Ready(queue) + r.Ready(instance.Dead(queue)) }
	last, since, sum := 0, time.Now(), 0
	testenv.Eventually(r.T, "what was taken is back", func() (bool, any) {
		if now := ready(); now != last {
			last, since = now, time.Now()
		}
		if last < n || time.Since(since) < time.Second {
			return false, fmt.Sprintf("%d ready since %v", last, since)
		}
		total, sum = map[string]int{}, 0
		counted(r, queue, total)
		counted(r, instance.Dead(queue), total)
		for _, c := range total {
			sum += c
		}
		since = time.Now()
		return len(total) == n && sum == last, fmt.Sprintf("%d messages, %d copies, %d ready before", len(total), sum, last)
	})
	testenv.Eventually(r.T, "what was counted is back", func() (bool, any) { got := ready(); return got == sum, got })
	return total
}

// TestDlqMany reads and replays thousands of dead letters within a reasonable time.
func TestDlqMany(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := declareWithDeadLetters(r)
		const n = 2_000 // each is a round trip
		fill(r, instance.Dead(queue), n, func(i int) amqp091.Publishing {
			return amqp091.Publishing{MessageId: fmt.Sprint(i), Headers: amqp091.Table{"x-reason": "timeout", "x-error": fmt.Sprintf("after %d s", i), "x-queue": queue}, Body: []byte("{}")}
		})
		begin := time.Now()
		groups := instance.Decode[[]deadGroup](t, dlqOf(t, r, "groups", queue, "-o", "json").Want(t, 0).Stdout)
		if len(groups) != 1 || groups[0].Count != n || groups[0].Example != "0" {
			t.Fatalf("got %+v, want one group of %d with the example 0", groups, n)
		}
		looked := time.Since(begin)
		first := instance.Decode[[]deadLetter](t, dlqOf(t, r, "show", queue, "-n", "10000", "-o", "json").Want(t, 0).Stdout)
		for i, l := range first {
			if l.ID != fmt.Sprint(i) {
				t.Fatalf("letter %d is %s after a look at all", i, l.ID)
			}
		}
		begin = time.Now()
		got := dlqOf(t, r, "replay", queue, "--all", "-o", "json").Want(t, 0)
		t.Logf("looked at %d in %v, replayed in %v", n, looked, time.Since(begin))
		if report := instance.Decode[replayReport](t, got.Stdout); report.Replayed != n || report.Seconds <= 0 || !maps.Equal(report.To, map[string]int{queue: n}) {
			t.Errorf("got %+v, want %d replayed to %s, and a time above 0", report, n, queue)
		}
		r.Holds(queue, n)
		r.Holds(instance.Dead(queue), 0)
	})
}

// fill publishes n messages and waits for the confirms in the end.
func fill(r *instance.Queues, queue string, n int, message func(i int) amqp091.Publishing) {
	r.T.Helper()
	ch := r.Channel()
	defer ch.Close()
	if err := ch.Confirm(false); err != nil {
		r.T.Fatal(err)
	}
	for i := range n {
		p := message(i)
		p.DeliveryMode = amqp091.Persistent
		if err := ch.PublishWithContext(r.T.Context(), "", queue, false, false, p); err != nil {
			r.T.Fatal(err)
		}
	}
	r.Holds(queue, n)
}

func TestDlqDrop(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := declareWithDeadLetters(r)
		for i := range 9 {
			putDeadLetter(r, queue, fmt.Sprint(i), []string{"timeout", "panic", "decode"}[i%3], "x", nil)
		}
		dlqOf(t, r, "drop", queue, "--yes").Want(t, 2) // no dead letters are selected
		dlqOf(t, r, "drop", queue, "--all").Want(t, 2) // it needs a confirmation, and there is no terminal
		dlqOf(t, r, "drop", queue, "--id", "no-such", "--yes").Want(t, 1)
		dlqOf(t, r, "drop", queue, "--reason", "panic", "--dry-run").Want(t, 0) // and does nothing
		r.Holds(instance.Dead(queue), 9)
		type report struct{ Ready, Dropped int }
		if got := instance.Decode[report](t, dlqOf(t, r, "drop", queue, "--reason", "panic", "--yes", "-o", "json").Want(t, 0).Stdout); got != (report{9, 3}) {
			t.Errorf("by reason: got %+v", got)
		}
		left := map[string]int{}
		counted(r, instance.Dead(queue), left)
		if want := map[string]int{"0": 1, "2": 1, "3": 1, "5": 1, "6": 1, "8": 1}; !maps.Equal(left, want) {
			t.Errorf("left: got %v", left)
		}
		dlqOf(t, r, "drop", queue, "--all", "-y").Want(t, 0)
		r.Holds(instance.Dead(queue), 0)
	})
}
