package main

import (
	"os"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestMain(m *testing.M) {
	if os.Getenv("GO_WORKER") != "" {
		main()
		return
	}
	os.Exit(instance.Main(m))
}

func TestJobsAndRecordsSurviveARestart(t *testing.T) {
	testenv.Slow(t)
	dir := t.TempDir()
	start := func() *instance.Process {
		cmd := instance.Prepare(dir, os.Args[0])
		cmd.Env = instance.Environment("GO_WORKER=1", "MAGNE_CONTROL_WEB_LISTEN="+instance.FreeAddress(t))
		p := instance.Follow(t, cmd)
		p.Says("control socket open")
		return p
	}
	run := func(command, want string) {
		t.Helper()
		instance.Contains(t, instance.CommandIn(t, dir, nil, nil, strings.Fields(command)...).Want(t, 0).Stdout, want)
	}
	p := start()
	run("publish --wait --id first report sales", "sales.csv")
	run("publish --in 1h --id later report costs", "later")
	p.Kill()

	p = start()
	run("job list --state done", "first")
	run("delayed list", "later")
	run("stop", "stopped")
	if code := p.Wait(); code != 0 {
		t.Errorf("got exit status %d: %s", code, p.Stderr)
	}
}
