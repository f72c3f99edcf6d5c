package values

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

func TestMain(m *testing.M) {
	if os.Getenv("MAGNE_PROTO") == "" {
		os.Exit(instance.Main(m))
	} else if err := goWorker(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// refusal is a part of the error with which Go refuses an integer.
const refusal = "would round an integer"

type value struct {
	name, text     string
	tooLargeForAny bool
}

func table(t *testing.T) (all []value) {
	text, err := os.ReadFile(testenv.File(t, "sdk/testdata/values.json"))
	if err != nil {
		t.Fatal(err)
	}
	file := instance.Decode[map[string]json.RawMessage](t, string(text))
	for key, tooLarge := range map[string]bool{"values": false, "too_large_for_any": true} {
		texts := instance.Decode[map[string]string](t, string(file[key]))
		for _, name := range slices.Sorted(maps.Keys(texts)) {
			all = append(all, value{name, texts[name], tooLarge})
		}
	}
	return all
}

// check compares JSON values exactly, apart from the order of keys and the notation of numbers.
func (v value) check(t *testing.T, language, as string, got []byte, err error) {
	t.Helper()
	if language == "go" && v.tooLargeForAny {
		if !strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%s, %s as %s: got %s, %v, want a refusal", language, v.name, as, got, err)
		}
		return
	}
	sameNumber := cmp.Comparer(func(a, b json.Number) bool {
		x, _ := new(big.Rat).SetString(a.String())
		y, _ := new(big.Rat).SetString(b.String())
		return x.Cmp(y) == 0
	})
	if err != nil || !cmp.Equal(exact(t, []byte(v.text)), exact(t, got), sameNumber) {
		t.Errorf("%s, %s as %s: got %s, %v, want %s", language, v.name, as, got, err, v.text)
	}
}

func exact(t *testing.T, text []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&v); err != nil && len(text) > 0 { // a null result is absent
		t.Fatal(err)
	}
	return v
}

func command(t *testing.T, language string) []string {
	switch language {
	case "python":
		return []string{testenv.Program(t, "python3"), "-B", testenv.File(t, "test/values/testdata/worker.py")}
	case "node":
		return []string{testenv.Program(t, "node"), testenv.File(t, "test/values/testdata/worker.js")}
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return []string{self}
}

func sdks(t *testing.T) []string {
	return []string{"PYTHONPATH=" + testenv.File(t, "sdk/python"), "SDK=" + testenv.File(t, "sdk/node")}
}

func TestValuesArriveUnchangedOrAreRefused(t *testing.T) {
	t.Parallel()
	for _, language := range []string{"python", "node", "go"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			testInstance(t, language)
		})
	}
}

func testInstance(t *testing.T, language string) {
	program, _ := json.Marshal(command(t, language)) // strings cannot fail
	a := instance.Start(t, instance.Setup{
		Env: sdks(t),
		Top: fmt.Sprintf("store: {url: %q}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")),
		Pools: fmt.Sprintf("%s: {store: true, events: event, mode: process, workers: 1, process: {command: %s, env_inherit: [PATH, SDK, PYTHONPATH]}}",
			language, program),
	})
	ctx, cancel := context.WithTimeout(t.Context(), testenv.CommandTimeout)
	defer cancel()
	url := "amqp://guest:guest@" + a.Listen + "/"
	client, err := magne.Start(ctx, magne.Options{URL: url, Logger: slog.New(slog.DiscardHandler)}, echoJob)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Stop(context.Background()) }()
	events := instance.Dial(t, url)
	refusedEvents := 0
	for _, v := range table(t) {
		for _, name := range []string{"echo", "step"} {
			got, err := client.Call(ctx, language, &task.Message{Name: name, ID: name + v.name, Args: []byte("[" + v.text + "]")})
			v.check(t, language, name, got, err)
		}

		if _, err := magne.Signal(ctx, client, v.name, "value", json.RawMessage(v.text)); err != nil {
			t.Fatal(err)
		}
		got, err := client.Call(ctx, language, &task.Message{Name: "signal", ID: v.name})
		v.check(t, language, "signal", got, err)

		events.Publish(language, amqp091.Publishing{Body: fmt.Appendf(nil, `{"id": "event%s", "value": %s}`, v.name, v.text)})
		if language == "go" && v.tooLargeForAny {
			refusedEvents++
			continue
		}
		got, err = magne.Wait[json.RawMessage](ctx, client, "event"+v.name)
		v.check(t, language, "event", got, err)

		_, err = magne.Wait[any](ctx, client, "echo"+v.name)
		if v.tooLargeForAny != strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%s read as any: got %v, want a refusal: %t", v.name, err, v.tooLargeForAny)
		}
	}
	events.Holds(instance.Dead(language), 4*refusedEvents) // the other three jobs of each value were refused too
	if language != "go" {
		instance.Contains(t, a.Look(0, "publish", "--wait", "echo", "1234567890123456789"), "1234567890123456789")
	}
}

func TestTheFakesOfTheSDKsKeepValues(t *testing.T) {
	t.Parallel()
	for _, language := range []string{"python", "node"} {
		t.Run(language, func(t *testing.T) {
			values := table(t)
			args := command(t, language)
			for _, v := range values {
				args = append(args, v.text)
			}
			cmd := instance.Prepare(t.TempDir(), args[0], args[1:]...)
			cmd.Env = instance.Environment(sdks(t)...)
			out, err := cmd.CombinedOutput()
			lines := strings.Split(strings.TrimSpace(string(out)), "\n")
			if err != nil || len(lines) != len(values) {
				t.Fatalf("got %v and this output, want a line for each value:\n%s", err, out)
			}
			for i, v := range values {
				results := instance.Decode[[]json.RawMessage](t, lines[i])
				for j, as := range []string{"echo", "step", "signal"} {
					v.check(t, language, as, results[j], nil)
				}
			}
		})
	}
}

func TestTheRecorderKeepsOrRefusesValues(t *testing.T) {
	for _, v := range table(t) {
		var r magnetest.Recorder
		magnetest.Stub(&r, echoJob, echo)
		magnetest.Stub(&r, stepJob, step)
		magnetest.Stub(&r, signalJob, signal)
		r.Signal("value", json.RawMessage(v.text))
		args := []byte("[" + v.text + "]")
		for _, m := range []task.Message{{Name: "echo", Args: args}, {Name: "step", Args: args}, {Name: "signal"}} {
			m.ID = m.Name
			got, err := r.Call(t.Context(), "go", &m)
			v.check(t, "go", m.Name, got, err)
		}

		raw := magne.Func[struct{}, json.RawMessage]{Name: "raw"}
		magnetest.Stub(&r, raw, func(context.Context, struct{}) (json.RawMessage, error) { return json.RawMessage(v.text), nil })
		result, err := magne.Func[struct{}, any]{Name: "raw"}.Call(t.Context(), &r, struct{}{})
		got, _ := json.Marshal(result) // it was decoded from JSON
		v.check(t, "go", "result", got, err)
	}
}
