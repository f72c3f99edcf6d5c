package jobstore

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// Another AMQP client may have sent a job with such an id.
func TestControlCharactersNeverReachTheTerminal(t *testing.T) {
	const odd = "\x1b]0;title\a\r\u009b\u202e"
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{URL: r.URL, Top: sqliteStore(t, ""), Pools: "work: {store: true, shutdown: 100ms, tasks: {fail: {builtin: fail}, nap: {builtin: sleep}}}"})
		send := func(id, task string, args ...any) {
			body := must(json.Marshal(map[string]any{"task": task, "args": args}))(t)
			r.Publish("work", amqp091.Publishing{MessageId: id, Body: body})
		}
		command := func(args ...string) instance.Result {
			t.Helper()
			got := instance.Command(t, nil, append(args, "-c", a.Config)...)
			if text := got.Stdout + got.Stderr; strings.Contains(text, "\r") || strings.ContainsFunc(text, display.Invisible) {
				t.Errorf("%q prints %q", args, text)
			}
			return got
		}
		send("dead"+odd, "fail", "error"+odd, "discard")
		send("running"+odd, "nap", 600)
		awaitRecords(t, a, jobstore.Filter{State: jobstore.Failed}, 1)
		awaitRecords(t, a, jobstore.Filter{State: jobstore.Running}, 1)

		instance.Contains(t, command("publish", "--wait", "fail", "error\n"+odd, "discard").Want(t, 4).Stderr, `error\n\x1b]0;title`)
		instance.Contains(t, command("publish", "--id", "new\r", "nap", "0").Want(t, 2).Stderr, "contains a control character")
		for _, line := range []string{"status", "why work", "tasks", "logs", "inspect router:work", "job list", "dlq groups work", "dlq show work"} {
			command(strings.Fields(line)...).Want(t, 0)
		}
		command("job", "status", "dead"+odd).Want(t, 0)
		command("job", "cancel", "running"+odd).Want(t, 0)
		command("job", "wait", "running"+odd).Want(t, 4)
		command("dlq", "replay", "work", "--id", "dead"+odd).Want(t, 0)
	})
}
