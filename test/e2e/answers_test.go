package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestPublishWait: the result of a task is printed, and the exit status says how it ended.
func TestPublishWait(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := r.Name("")
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf(`p:
  queue: %s
  retry: {max_attempts: 2, initial: 10ms}
  tasks: {hello: {builtin: echo}, no: {builtin: fail}, nap: {builtin: sleep}}
`, queue)})
		for line, want := range map[string]struct {
			status         int
			stdout, stderr string
		}{
			`--wait hello 1 {"a":[2]} w`:                       {0, `[1,{"a":[2]},"w"]` + "\n", ""},
			"--wait=1h nap 0.01":                               {0, "", ""},
			"--wait=1h no bad":                                 {4, "", "has failed: error: bad"},
			"--wait nobody --queue " + queue:                   {4, "", `has failed: error: unknown task "nobody"`},
			"--wait=3s nap 60":                                 {5, "", "in 3s"},
			"--wait 10s hello":                                 {2, "", "--wait=10s"},
			"--wait -n 2 hello":                                {2, "", "cannot be combined"},
			"--wait -o json hello":                             {0, `"result": [],`, ""},
			"--wait=1h -o json no bad":                         {4, `"reason": "max_attempts"`, "has failed"},
			"--wait=3s -o json nap 60":                         {5, `"state": "waiting"`, ""},
			"--wait=1h --in 100ms hello later":                 {0, `["later"]` + "\n", ""},
			"--wait=1h --url " + r.URL + " --queue nope hello": {1, "", "1 unroutable"},
		} {
			args := append([]string{"publish"}, strings.Fields(line)...)
			if !strings.Contains(line, "--url") {
				args = append(args, "-c", a.Config)
			}
			// The time of --wait includes the wait for the confirm.
			got := repeatIfLate(t, "stopped after 0 confirmed", func() instance.Result { return instance.CommandIn(t, a.Dir, nil, nil, args...) }).Want(t, want.status)
			if !strings.Contains(got.Stdout, want.stdout) || want.stdout == "" && got.Stdout != "" || !strings.Contains(got.Stderr, want.stderr) {
				t.Errorf("publish %s: got %q, %q", line, got.Stdout, got.Stderr)
			}
		}
	})
}

// A caller without a reply queue gets its replies on its channel.
func TestDirectReplyTo(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := r.Name("")
		a := instance.Start(t, instance.Setup{URL: r.URL, HTTP: true, Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", queue)})
		conn, err := amqp091.Dial(r.URL)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		const replies = "amq.rabbitmq.reply-to"
		answers, err := ch.Consume(replies, "", true, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = ch.PublishWithContext(t.Context(), "", queue, true, false, amqp091.Publishing{ReplyTo: replies, CorrelationId: "c", MessageId: "m", Body: []byte(`{"task":"hello","args":[1]}`)})
		if err != nil {
			t.Fatal(err)
		}
		if got := <-answers; got.CorrelationId != "c" || string(got.Body) != `{"id":"m","state":"done","result":[1]}` {
			t.Errorf(`got %q: %s, want "c" and a reply that m is done with the result [1]`, got.CorrelationId, got.Body)
		}
		testenv.Eventually(t, "it counts as answered", func() (bool, any) {
			_, m := a.Get("/metrics")
			return strings.Contains(m, `magne_answers_total{pool="p"} 1`) && strings.Contains(m, `magne_answers_dropped_total{pool="p"} 0`), m
		})
	})
}
