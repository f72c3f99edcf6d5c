package clienttest_test

import (
	"context"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	goprogram "github.com/magne-actors/magne-actors/instance"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestPythonAndNodeSendToAGoProgramThatListens(t *testing.T) {
	testenv.Integration(t)
	needModule(t, "pika")
	address, dir := instance.FreeAddress(t), t.TempDir()
	env := append(sdks(t), "NODE_PATH="+amqplib(t), "MAGNE_BROKER_URL=amqp://magne:secret@"+address+"/")
	t.Setenv("MAGNE_STATE_DIR", dir)
	t.Setenv("MAGNE_BROKER_EMBEDDED_LISTEN", address)
	t.Setenv("MAGNE_BROKER_EMBEDDED_PASSWORD", "secret")
	report := magne.Func[string, string]{Name: "report"}.Do(func(_ context.Context, name string) (string, error) { return name + ".csv", nil })
	m, err := goprogram.Start(t.Context(), magne.Options{NoWebServer: true}, report)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Stop(context.Background())

	for _, command := range [][]string{
		{python, "-B", "-c", `from magne_actors import Jobs
jobs = Jobs(queue="report")
print(jobs.wait(jobs.send("report", "sales")))`},
		{"node", "-e", `const jobs = new (require(process.env.SDK).Jobs)(process.env.MAGNE_BROKER_URL, { queue: 'report' })
jobs.send('report', 'sales').then((id) => jobs.wait(id)).then(console.log).finally(() => jobs.close())`},
	} {
		out, err := outputIn(t, dir, env, command...)
		if err != nil {
			t.Errorf("%s: %v", command[0], err)
		}
		instance.Contains(t, out, "sales.csv")
	}
}
