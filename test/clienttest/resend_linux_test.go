package clienttest_test

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestPythonResendsAnUnconfirmedJobWithItsID(t *testing.T) {
	needModule(t, "pika")
	const setup = "import asyncio, sys, magne_actors; jobs = magne_actors.Jobs(sys.argv[1], queue='work', timeout=120); "
	for name, send := range map[string]string{"send": "jobs.send('t')", "asend": "asyncio.run(jobs.asend('t'))"} {
		t.Run(name, func(t *testing.T) {
			var faults embedded.Faults
			url := serveEmbeddedWith(t, &faults)
			queues := instance.Dial(t, url)
			queues.Declare("work", nil)
			faults.DelayConfirms(time.Hour)
			var output strings.Builder
			cmd := exec.CommandContext(t.Context(), python, "-B", "-c", setup+"print("+send+")", url)
			cmd.Env = append(os.Environ(), sdks(t)...)
			cmd.Stdout = &output
			cmd.Stderr = t.Output()
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			queues.Holds("work", 1)
			// The sender must not reconnect while confirms are still delayed.
			if err := testenv.Freeze(cmd.Process); err != nil {
				t.Fatal(err)
			}
			faults.DropConnections()
			faults.DelayConfirms(0)
			if err := errors.Join(testenv.Thaw(cmd.Process), cmd.Wait()); err != nil {
				t.Fatal(err)
			}

			id := strings.TrimSpace(output.String())
			got := instance.Dial(t, url).Drain("work")
			if len(got) != 2 || got[0].MessageId != id || got[1].MessageId != id {
				t.Errorf("got the messages %+v, want two with the id %s", got, id)
			}
		})
	}
}
