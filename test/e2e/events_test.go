package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const nodeEventWorker = `const { Worker, current } = require(process.argv[1])
const worker = new Worker()
worker.task('write', (body) => require('fs').writeFileSync(process.argv[2], current().headers['amqp-routing-key'] + ' ' + body))
worker.run()`

// The events fail until their folder exists.
func TestEventsOfNodeAndGoWorkersAreReplayedInTheWebUI(t *testing.T) {
	t.Parallel()
	testenv.Integration(t)
	goWorker := filepath.Join(t.TempDir(), "worker")
	if out, err := exec.CommandContext(t.Context(), "go", "-C", testenv.File(t, "examples/go-child"), "build", "-o", goWorker).CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	dir := filepath.Join(t.TempDir(), "results")
	node := func(file string) string {
		return fmt.Sprintf("%q, -e, %q, %q, %q", testenv.Program(t, "node"), nodeEventWorker, testenv.File(t, "sdk/node"), filepath.Join(dir, file))
	}
	cases := []struct{ pool, events, command, body, want string }{
		{"decoded", "write", node("decoded"), "9007199254740993", "key.decoded 9007199254740993"},
		{"exact", "{task: write, body: text}", node("exact"), "9007199254740993", "key.exact 9007199254740993"},
		{"go", "primes", goWorker, fmt.Sprintf(`{"up_to":10,"target":%q}`, filepath.Join(dir, "go")), "4\n"},
	}
	var setup instance.Setup
	for _, c := range cases {
		setup.Pools += fmt.Sprintf("%[1]s: {events: %s, exchange: {name: shop, keys: [key.%[1]s]}, retry: {max_attempts: 1}, mode: process, workers: 1, process: {command: [%[3]s]}}\n",
			c.pool, c.events, c.command)
	}
	a := instance.Start(t, setup)
	r := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	for _, c := range cases {
		if err := r.Ch.PublishWithContext(t.Context(), "shop", "key."+c.pool, false, false, amqp091.Publishing{Body: []byte(c.body)}); err != nil {
			t.Fatal(err)
		}
		r.Holds(instance.Dead(c.pool), 1)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	v := visit{Browser: browser.Start(t), t: t, app: a}
	defer v.openUI().Stop()
	for _, c := range cases {
		v.openView("dead?pool=" + c.pool)
		v.Sees("routing key key."+c.pool, "no such file")
		v.does("Replay it", "Replay 1 job", "Replayed 1 dead letter.")
		testenv.Eventually(t, c.pool+" has written "+c.want, func() (bool, any) {
			got, _ := os.ReadFile(filepath.Join(dir, c.pool))
			return string(got) == c.want, string(got)
		})
	}
}
