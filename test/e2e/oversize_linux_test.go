package e2e

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// peakMemory returns the most bytes that a process has had in memory.
func peakMemory(t *testing.T, pid int) (peak int) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err == nil {
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		_, err = fmt.Sscan(rest, &peak)
	}
	if err != nil {
		t.Fatal(err)
	}
	return peak << 10
}

func TestMemoryOfAnOversizedMessage(t *testing.T) {
	const size = 100 << 20
	body := make([]byte, size)
	for i := range body {
		body[i] = byte(i % 251)
	}
	for _, name := range []string{"embedded", "separate"} {
		t.Run(name, func(t *testing.T) {
			setup := instance.Setup{Pools: "work: {tasks: {hello: {builtin: echo}}}"}
			if name == "separate" { // RabbitMQ refuses this size by default
				setup.URL = instance.StartBroker(t).URL
			}
			a := instance.Start(t, setup)
			if setup.URL == "" {
				setup.URL = "amqp://guest:guest@" + a.Listen + "/"
			}
			before := peakMemory(t, a.Cmd.Process.Pid)
			r := instance.Dial(t, setup.URL)
			r.Publish("work", amqp091.Publishing{Body: body})
			r.Holds(instance.Dead("work"), 1)
			a.Empty("work")
			growth := peakMemory(t, a.Cmd.Process.Pid) - before
			t.Logf("the peak has grown from %d MiB by %d MiB", before>>20, growth>>20)
			if growth >= 3*size && !instance.Race {
				t.Errorf("a message of %d MiB has raised the peak by %d MiB", size>>20, growth>>20)
			}
			if !bytes.Equal(r.Take(instance.Dead("work"), 1)[0].Body, body) {
				t.Error("the dead letter has another body")
			}
		})
	}
}
