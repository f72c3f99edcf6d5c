package testenv_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// A node with a damaged names.dets accepts clients but cannot create quorum queues. Clients are told
// only "cluster_not_formed"; the cause is in the log.
func TestInternalErrors(t *testing.T) {
	testenv.Extended(t)
	n := testenv.Private(t, testenv.Options{})
	declare := func(name, kind string) error {
		conn, err := amqp.Dial(n.URL)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		_, err = ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind})
		return err
	}
	if good, refused := declare("a", "quorum"), declare("a", "classic"); good != nil || refused == nil {
		t.Fatalf("got %v and %v, want only the second declaration to fail", good, refused)
	}
	testenv.Eventually(t, "the refusal is in the log", func() (bool, any) {
		log, err := os.ReadFile(filepath.Join(n.Dir, "log", n.Name+".log"))
		return strings.Contains(string(log), "precondition_failed"), err
	})
	if got := n.InternalErrors(); got != "" {
		t.Errorf("got internal errors of a healthy node:\n%s", got)
	}

	files, _ := filepath.Glob(filepath.Join(n.Dir, "data/*/quorum/*/names.dets"))
	if len(files) != 1 {
		t.Fatalf("got %q, want one names.dets", files)
	}
	testenv.Eventually(t, "the damaged file is reported", func() (bool, any) {
		if err := os.Truncate(files[0], 100); err != nil {
			t.Fatal(err)
		}
		_ = declare(testenv.Name(t), "quorum") // fails once the node reads the file again
		got := n.InternalErrors()
		return strings.Contains(got, "names.dets"), got
	})
}
