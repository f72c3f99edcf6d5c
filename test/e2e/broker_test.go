package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestBrokerAlone: several instances share a broker that is restarted under them.
func TestBrokerAlone(t *testing.T) {
	t.Parallel()
	b := instance.StartBroker(t)
	e := instance.NewEndpoint(t)
	// Without configured watermarks, a pool replaces its consumer to raise its prefetch, and has none for a moment.
	s := instance.Setup{URL: b.URL, Pools: instance.Hook("work", e.URL, "slots: 10\nwatermarks: {high: 10}")}
	one, two := instance.Start(t, s), instance.Start(t, s)
	instance.PublishNumbers(t, one, "hook", 0, 100)
	e.HasDone(t, 100)
	var status struct {
		Connections []struct{ Name, User string }
		Ready       int
		Consumers   int
	}
	r := instance.Command(t, nil, "broker", "status", "--dir", filepath.Join(b.Dir, "d"), "-o", "json").Want(t, 0)
	if err := json.Unmarshal([]byte(r.Stdout), &status); err != nil {
		t.Fatal(err)
	}
	if len(status.Connections) < 2 || status.Connections[0].User != "guest" || status.Consumers != 2 || status.Ready != 0 {
		t.Errorf("status: got %+v", status)
	}
	if text := instance.Command(t, nil, "broker", "status", "--socket", b.Socket()).Want(t, 0).Stdout; !strings.Contains(text, "magne.v1.dead.work") {
		t.Errorf("status: got %s", text)
	}

	b.Stop()
	one.Until("the broker is missed", instance.Broken)
	b.Again(t)
	one.Healthy()
	two.Healthy()
	instance.PublishNumbers(t, two, "hook", 100, 100)
	e.HasDone(t, 200)

	b.Kill()
	two.Until("the broker is missed", instance.Broken)
	b.Again(t)
	one.Healthy()
	two.Healthy()
	instance.PublishNumbers(t, one, "hook", 200, 100)
	e.HasDone(t, 300)
	one.Stop()
	two.Stop()
	b.Stop()
	instance.Command(t, nil, "broker", "status", "--socket", b.Socket()).Want(t, 3)
}

// TestBrokerTree: its process has a tree of its own.
func TestBrokerTree(t *testing.T) {
	t.Parallel()
	b := instance.StartBroker(t)
	r := instance.Command(t, nil, "tree", "--socket", b.Socket(), "-o", "json").Want(t, 0)
	root := new(supervisor.Node)
	if err := json.Unmarshal([]byte(r.Stdout), root); err != nil {
		t.Fatal(err)
	}
	if n := instance.Find(root, "broker:embedded"); n == nil || n.State != "up" || root.PID == nil || *root.PID != b.Cmd.Process.Pid {
		t.Errorf("tree: got %s", r.Stdout)
	}
	b.Stop()
}

func TestFsckSaysWhatADamagedJournalLoses(t *testing.T) {
	t.Parallel()
	b := instance.StartBroker(t)
	data := filepath.Join(b.Dir, "d")
	instance.Command(t, nil, "queue", "declare", "--url", b.URL, "work").Want(t, 0)
	instance.Command(t, nil, "publish", "--url", b.URL, "--queue", "work", "-n", "200", "hello").Want(t, 0)
	b.Stop()
	journal := filepath.Join(data, "journal")
	intact, err := os.ReadFile(journal)
	if err != nil {
		t.Fatal(err)
	}
	write := func(text string) {
		if err := os.WriteFile(journal, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	says := []string{"0 messages in queues", "The next start drops 200 intact messages", "`magne-actors backup`", "docs/deploy.md#backup-and-restore"}
	truncated, _, _ := strings.Cut(string(intact), "q/work")
	for _, damaged := range []string{truncated, strings.Replace(string(intact), "q/work", "q/worj", 1)} {
		write(damaged)
		instance.Contains(t, instance.Command(t, nil, "broker", "fsck", data).Want(t, 1).Stdout, says...)
		instance.Contains(t, instance.Command(t, nil, "broker", "fsck", data, "-o", "json").Want(t, 1).Stdout, `"ok": false`, `"live": 0`, `"orphaned": 200`)
		instance.Contains(t, instance.Command(t, nil, "broker", "fsck", data, "--repair", "--yes").Want(t, 0).Stdout, says...)
	}

	write(string(intact))
	if got := instance.Command(t, nil, "broker", "fsck", data, "-o", "json").Want(t, 0).Stdout; strings.Contains(got, "orphaned") {
		t.Errorf("got %s, want no orphaned messages", got)
	}
	b.Again(t)
	instance.Dial(t, b.URL).Holds("work", 200)
}

// TestBrokerFsck: damage is found, repaired on demand, and what is readable stays.
func TestBrokerFsck(t *testing.T) {
	t.Parallel()
	b := instance.StartBroker(t)
	data := filepath.Join(b.Dir, "d")
	instance.Command(t, nil, "queue", "declare", "--url", b.URL, "q").Want(t, 0)
	instance.Command(t, nil, "publish", "--url", b.URL, "--queue", "q", "-n", "100", "hello").Want(t, 0)
	b.Stop()
	segments, err := filepath.Glob(filepath.Join(data, "*.seg"))
	if err != nil || len(segments) != 1 {
		t.Fatalf("segments: %v, %v", segments, err)
	}
	text, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	text[len(text)/2] ^= 0x40 // in the middle, where no crash could have torn it
	if err := os.WriteFile(segments[0], text, 0o600); err != nil {
		t.Fatal(err)
	}

	var report struct {
		OK       bool
		Problems []struct{ File, Reason string }
	}
	r := instance.Command(t, nil, "broker", "fsck", data, "-o", "json").Want(t, 1)
	if err := json.Unmarshal([]byte(r.Stdout), &report); err != nil {
		t.Fatal(err)
	}
	if report.OK || len(report.Problems) != 1 || report.Problems[0].File != filepath.Base(segments[0]) {
		t.Errorf("fsck: got %+v", report)
	}
	p := instance.Spawn(t, b.Dir, nil, nil, b.Args...)
	if code := p.Wait(); code != 1 || !strings.Contains(p.Stderr.String(), "fsck") {
		t.Errorf("start on damaged files: got %d\n%s", code, p.Stderr.Tail())
	}
	instance.Command(t, nil, "broker", "fsck", data, "--repair").Want(t, 2) // it needs a confirmation, and there is no terminal
	instance.Command(t, nil, "broker", "fsck", data, "--repair", "--yes").Want(t, 0)
	instance.Command(t, nil, "broker", "fsck", data).Want(t, 0)
	b.Again(t)
	r = instance.Command(t, nil, "queue", "list", "--url", b.URL, "q", "-o", "json").Want(t, 0)
	var queues []struct{ Ready int }
	if err := json.Unmarshal([]byte(r.Stdout), &queues); err != nil || len(queues) != 1 {
		t.Fatalf("%v: %s", err, r.Stdout)
	}
	if queues[0].Ready == 0 || queues[0].Ready >= 100 {
		t.Errorf("after the repair: got %d of 100 messages, want some", queues[0].Ready)
	}
	b.Stop()
	instance.Command(t, nil, "broker", "fsck", fmt.Sprint(b.Dir, "/none")).Want(t, 1)
}
