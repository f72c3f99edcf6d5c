package clienttest_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// RabbitMQ checks the user that a request names, and has users who are not in store.readers.
func TestSchedulesAndHoldsInEachLanguageOnRabbitMQ(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := testenv.SharedNode(t)
	vhost, address := node.VirtualHost(t)
	oldPython := testenv.Conda(t, "python-old", "python3")
	dir := testenv.File(t, "test/clienttest/testdata/managing")
	a := instance.Start(t, instance.Setup{
		URL: address, Env: sdks(t),
		Top: fmt.Sprintf("store: {url: %q}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")),
		Pools: fmt.Sprintf(`work: {store: true, mode: process, workers: 1, process: {command: [%s, -B, -m, magne_actors, "cases:worker"], cwd: %q, env_inherit: [PYTHONPATH]}}`,
			oldPython, dir),
	})
	a.Healthy()
	env := append(sdks(t), "NODE_PATH="+amqplib(t), "BROKER="+address, "SENDER="+senderURL(t, node, vhost, address))
	succeed(t, dir, env, oldPython, "-B", "cases.py")
	succeed(t, dir, env, "node", "cases.js")
	a.Stop()
}
