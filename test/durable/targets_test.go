package durable

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

// This file runs cases on the fakes and on an instance. Each outcome is appended to the case's log.

// style is how the interpreter runs its branches: "asyncio", "threads", "node", "typescript" or "go".
type style string

func (s style) isOrdered() bool { return s != "threads" && s != "go" }

func (s style) command(t *testing.T) []string {
	script := testenv.File(t, "test/durable/testdata/interpreter.js")
	switch s {
	case "go":
		return []string{must(os.Executable())}
	case "typescript": // this target replaces async functions with generators
		dir := t.TempDir()
		run(t, nil, testenv.File(t, "tools/node/node_modules/.bin/tsc"), "--allowJs", "--noCheck", "--target", "es2016", "--outDir", dir,
			script, testenv.File(t, "test/durable/testdata/races.js"))
		return []string{testenv.Program(t, "node"), filepath.Join(dir, "interpreter.js")}
	case "node":
		return []string{testenv.Program(t, "node"), script}
	}
	return []string{testenv.Program(t, "python3"), "-B", testenv.File(t, "test/durable/testdata/interpreter.py")}
}

func (s style) environment(sdk string) []string {
	return []string{"STYLE=" + string(s), "SDK=" + sdk, "PYTHONPATH=" + filepath.Join(sdk, "python")}
}

func run(t *testing.T, env []string, command ...string) (output string) {
	t.Helper()
	cmd := instance.Prepare(t.TempDir(), command[0], command[1:]...)
	cmd.Env = instance.Environment(env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
	return string(out)
}

func createLogs(t *testing.T, cases []*testCase) {
	dir := t.TempDir()
	for i, c := range cases {
		c.Log = filepath.Join(dir, fmt.Sprint(i))
		log(c.Log, "case", c.Name)
	}
}

func (c *testCase) logOutcome(r any, err error) {
	if err != nil {
		log(c.Log, "error", err.Error())
	} else {
		log(c.Log, "result", string(must(json.Marshal(r))))
	}
}

func runOnFake(t *testing.T, s style, cases []*testCase) {
	createLogs(t, cases)
	if s == "go" {
		for _, c := range cases {
			synctest.Test(t, c.runOnRecorder)
		}
		return
	}
	file := filepath.Join(t.TempDir(), "cases.json")
	log(file, string(must(json.Marshal(cases))))
	run(t, s.environment(testenv.File(t, "sdk")), append(s.command(t), file)...)
}

func (c *testCase) runOnRecorder(t *testing.T) {
	var r magnetest.Recorder
	magnetest.Stub(&r, interpretJob, interpreter(10*time.Second))
	magnetest.Stub(&r, childJob, func(context.Context, []string) (any, error) { return nil, nil })
	for i, s := range c.Signals {
		r.Signal(s.Name, i)
	}
	for range cmp.Or(c.Sends, 1) {
		c.logOutcome(interpretJob.Call(t.Context(), &r, c, magne.ID("job")))
	}
	for _, m := range r.Messages() {
		if m.Name == childJob.Name {
			log(c.Log, "child", instance.Decode[[]string](t, string(m.Args))[1])
		}
	}
}

// deployment is a broker and an instance whose worker interprets cases.
type deployment struct {
	*instance.App
	t      *testing.T
	style  style
	client *magne.Runtime
}

func newDeployment(t *testing.T, s style) *deployment {
	attempts := 20 // as in `magne-actors run PROGRAM`
	if s == "go" {
		attempts = 5
	}
	url := instance.StartBroker(t).URL
	d := &deployment{t: t, style: s, App: instance.Setup{
		URL: url,
		Top: fmt.Sprintf("store: {url: %q}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")),
		Pools: fmt.Sprintf("work: {store: true, mode: process, workers: 1, concurrency: 30, start_timeout: 2m, "+
			"retry: {max_attempts: %d, hold: 50ms}, process: {command: %s, env_inherit: [PATH, STYLE, SDK, PYTHONPATH]}}", attempts, must(json.Marshal(s.command(t)))),
	}.Write(t)}
	d.client = must(magne.Start(t.Context(), magne.Options{URL: url, Logger: slog.New(slog.DiscardHandler)}, interpretJob))
	t.Cleanup(func() { _ = d.client.Stop(context.Background()) })
	return d
}

// build has the paths of a program and of the SDKs that it runs.
type build struct{ program, sdk string }

func currentBuild(t *testing.T) build { return build{instance.Program(t), testenv.File(t, "sdk")} }

// start replaces the instance, if one is running.
func (d *deployment) start(b build) {
	if d.Process != nil {
		d.Stop()
	}
	cmd := instance.Prepare(d.Dir, b.program, "run", "-c", d.Config)
	cmd.Env = instance.Environment(d.style.environment(b.sdk)...)
	d.Process = instance.Follow(d.t, cmd)
	d.Healthy()
}

func (d *deployment) startCurrent() { d.start(currentBuild(d.t)) }

func (d *deployment) command(args ...string) (output string) {
	return run(d.t, nil, slices.Concat([]string{instance.Program(d.t)}, args, []string{"-c", d.Config})...)
}

func (d *deployment) killWorker() {
	for _, pid := range d.PIDs() {
		_ = must(os.FindProcess(pid)).Kill() // it may have ended
	}
}

// run runs the cases at the same time. Each interruption comes when one step for each case has begun since the last.
func (d *deployment) run(cases []*testCase, interruptions ...func()) {
	createLogs(d.t, cases)
	var all sync.WaitGroup
	defer all.Wait()
	for _, c := range cases {
		all.Go(func() { d.runCase(c) })
	}
	count := func(text string) (n int) {
		for _, c := range cases {
			n += c.count(text)
		}
		return n
	}
	for _, interrupt := range interruptions {
		goal := count("\nattempt") + len(cases)
		testenv.Eventually(d.t, "the jobs make progress", func() bool { return count("\nattempt") >= goal || count("\nresult")+count("\nerror") == len(cases) })
		interrupt()
	}
}

func (d *deployment) runCase(c *testCase) {
	ctx, cancel := context.WithTimeout(d.t.Context(), 3*time.Minute)
	var signals sync.WaitGroup
	defer signals.Wait()
	defer cancel()
	for i, s := range c.Signals {
		if s.On == "" && s.MS == 0 {
			d.signal(ctx, c, i)
		} else {
			signals.Go(func() { d.signal(ctx, c, i) })
		}
	}
	m := task.Message{ID: c.Name, Name: interpretJob.Name, Args: must(json.Marshal([]any{c}))}
	var ids []string
	for i := range cmp.Or(c.Sends, 1) {
		var delay time.Duration
		if c.Unique {
			m.ID = fmt.Sprint(c.Name, i)
			m.Name = "unique"
			delay = 8 * time.Second
		}
		if err := d.client.Send(ctx, "work", &m, publisher.In(delay)); err != nil {
			d.t.Error(err)
		}
		ids = append(ids, m.ID)
	}
	for _, id := range ids {
		var r jobstore.Record
		until(ctx, func() bool {
			r, _ = control.Client{Socket: d.Socket}.Jobs().Get(ctx, id) // the instance may be restarting
			return r.State != "" && r.State.Final()
		})
		if r.State == jobstore.Done || r.State == jobstore.Dropped {
			c.logOutcome(r.Result, nil)
		} else {
			c.logOutcome(nil, fmt.Errorf("%s %v %v", r.State, r.Error, r.WaitsFor))
		}
	}
	until(ctx, func() bool { return c.Want == nil || len(c.events("child")) >= len(strings.Fields(c.Want.Children)) })
}

func (d *deployment) signal(ctx context.Context, c *testCase, i int) {
	s := c.Signals[i]
	until(ctx, func() bool {
		hasEnded := c.count("/"+s.On+"\n") > 1 // a step is logged when it begins and when it ends
		return s.On == "" || hasEnded || slices.Contains(c.events("heard"), s.On)
	})
	<-time.After(milliseconds(s.MS))
	until(ctx, func() bool {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := magne.SignalWith(ctx, d.client, c.Name, s.Name, i, magne.SignalOptions{Key: fmt.Sprint(i)})
		return err == nil
	})
	log(c.Log, "sent", "/signal-"+s.Name)
}

// until polls a condition while the context lasts. Unlike testenv.Eventually, any goroutine may call it.
func until(ctx context.Context, holds func() bool) {
	for pause := 20 * time.Millisecond; ctx.Err() == nil && !holds(); pause = min(2*pause, time.Second) {
		<-time.After(pause)
	}
}
