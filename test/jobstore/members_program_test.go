package jobstore

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// This file tests replays and undone cancellations of jobs that gather members.

// gathers is an instance whose workers are testdata/members.py or members.js. Parents run in the pool work, and
// their members in the pool parts. The second member of a job fails while the file ID.broken exists.
type gathers struct{ *rounds }

// servers has the URLs of a broker and a database. The defaults are the embedded broker and SQLite.
type servers struct{ broker, database string }

func startServers(t *testing.T) servers {
	t.Helper()
	_, url := testenv.SharedNode(t).VirtualHost(t)
	return servers{url, testenv.StartPostgres(t).URL}
}

func newGathers(t *testing.T, program, sdk, mode string, with servers) gathers {
	t.Helper()
	env := map[string]string{"EFFECTS": "effects", "MODE": mode, "PYTHONPATH": sdk + "/python", "PYTHONDONTWRITEBYTECODE": "1"}
	command := []string{testenv.Program(t, "python3"), testenv.File(t, "test/jobstore/testdata/members.py")}
	if mode == "node" {
		command = []string{testenv.Program(t, "node"), testenv.File(t, "test/jobstore/testdata/members.js")}
	}
	process := must(json.Marshal(map[string]any{"command": command, "env": env}))(t)
	pool := fmt.Sprintf("{mode: process, workers: 1, store: true, start_timeout: 2m, process: %s}", process)
	top := fmt.Sprintf("store: {url: %q}", cmp.Or(with.database, "sqlite:magne-data/jobs.db"))
	a := instance.Setup{URL: with.broker, Top: top, Pools: "work: " + pool + "\nparts: " + pool}.Write(t)
	for _, dir := range []string{"effects", "magne-data"} {
		want(t, "the error of Mkdir", os.Mkdir(filepath.Join(a.Dir, dir), 0o700), nil)
	}
	return gathers{&rounds{a, t, program}}
}

func (g gathers) do(words string) { g.t.Helper(); g.command(0, nil, strings.Fields(words)...) }

func (g gathers) create(file string) {
	want(g.t, "the error of WriteFile", os.WriteFile(filepath.Join(g.Dir, "effects", file), nil, 0o600), nil)
}

func (g gathers) remove(file string) {
	want(g.t, "the error of Remove", os.Remove(filepath.Join(g.Dir, "effects", file)), nil)
}

// fail sends a job whose second member fails, waits for its dead letter, and ends the outage.
func (g gathers) fail(id, how string) {
	g.t.Helper()
	g.create(id + ".broken")
	g.send(id, "--queue", "work", "parent", how)
	g.await(id, jobstore.Failed, "")
	g.remove(id + ".broken")
}

// suspend sends a job whose members stay in their queue, because it pauses their pool.
func (g gathers) suspend(id, how string) {
	g.t.Helper()
	g.do("pause parts")
	g.send(id, "--queue", "work", "parent", how)
	if how == "nested" {
		id += "/g/1"
	}
	g.await(id, jobstore.Waiting, "g gather")
}

func (g gathers) awaitDeadLetter(pool, id string) {
	g.t.Helper()
	awaitStatus(g.t, g.App, id, func(r jobstore.Record) bool {
		return r.State == jobstore.Cancelled && !strings.Contains(r.Error.Message, "not running")
	})
	g.do("dlq show " + pool + " " + id)
}

// wantResult waits for a job, and checks its result and its sorted effects.
func (g gathers) wantResult(id, result, effects string) {
	g.t.Helper()
	g.await(id, jobstore.Done, "")
	got := must(jobsOf(g.App).Get(g.t.Context(), id))(g.t).Result
	want(g.t, "the result of "+id, strings.ReplaceAll(string(got), " ", ""), result)
	want(g.t, "the effects of "+id, strings.Join(slices.Sorted(strings.FieldsSeq(g.effects(id))), " "), effects)
}

func TestReplayRunsTheMembersThatHaveNotSucceeded(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"plain", "python", "async", "node", "python on RabbitMQ and PostgreSQL"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			var with servers
			if strings.Contains(mode, "RabbitMQ") {
				with = startServers(t)
			}
			g := newGathers(t, instance.Program(t), testenv.File(t, "sdk"), mode, with)
			g.start()
			g.replayFailures()
			g.replayHandledFailure()
			if mode != "plain" { // only a durable job cancels its members
				g.undoCancellations()
				g.undoCancellationInTheFleet()
				g.undoWithCancelledMember()
			}
		})
	}
}

func (g gathers) replayFailures() {
	g.fail("parent-first", "strict")
	g.create("parent-first.broken")
	g.replay("--id", "parent-first") // the member is tried once more, and not for ever
	g.await("parent-first", jobstore.Failed, "not done")
	g.remove("parent-first.broken")
	g.replay("--id", "parent-first")
	g.wantResult("parent-first", "[1,2]", "1 2")

	g.fail("member-first", "strict")
	g.do("dlq replay parts --id member-first/g/2")
	g.await("member-first/g/2", jobstore.Done, "")
	g.replay("--id", "member-first")
	g.wantResult("member-first", "[1,2]", "1 2")

	g.fail("both", "strict")
	g.fail("nested", "nested")
	g.do("pause parts")
	g.do("dlq replay parts --all") // also the dead letters of the first job
	g.replay("--all")
	g.await("both", jobstore.Waiting, "g gather")
	g.do("resume parts")
	g.wantResult("both", "[1,2]", "1 2")
	g.wantResult("nested", "[[1,2]]", "1 2")
	g.wantResult("parent-first", "[1,2]", "1 2")

	g.fail("outermost", "nested")
	g.replay("--id", "outermost")
	g.wantResult("outermost", "[[1,2]]", "1 2")
}

func (g gathers) replayHandledFailure() {
	g.create("handled.unsaved")
	g.fail("handled", "refunds")
	g.replay("--id", "handled")
	g.await("handled", jobstore.Failed, "--retry-steps")
	g.remove("handled.unsaved")
	g.replay("--id", "handled")
	g.wantResult("handled", `[1,"failed"]`, "1 refund")

	g.create("forced.unsaved")
	g.fail("forced", "refunds")
	g.remove("forced.unsaved")
	g.replay("--id", "forced", "--retry-steps")
	g.wantResult("forced", "[1,2]", "1 2 refund")
}

func (g gathers) undoCancellations() {
	for _, c := range []struct{ how, result, member string }{{"lenient", "[1,2]", "/g/2"}, {"nested", "[[1,2]]", "/g/1/g/2"}} {
		for _, dead := range [][]string{{}, {"work"}, {"parts"}, {"work", "parts"}} {
			id := strings.Join(append([]string{"undone", c.how}, dead...), "-")
			g.suspend(id, c.how)
			g.do("pause work")
			g.do("job cancel " + id)
			for _, pool := range dead {
				g.do("resume " + pool)
				g.awaitDeadLetter(pool, id+map[string]string{"parts": c.member}[pool])
			}
			g.replay("--id", id)
			g.do("resume parts")
			g.do("resume work")
			g.wantResult(id, c.result, "1 2")
		}
	}
}

func (g gathers) undoCancellationInTheFleet() {
	g.suspend("all", "lenient")
	instance.Command(g.t, nil, "cancel", "all", "--all", "-c", g.Config).Want(g.t, 0)
	g.do("resume parts")
	g.awaitDeadLetter("work", "all")
	g.awaitDeadLetter("parts", "all/g/2")
	g.replay("--reason", "cancelled")
	g.do("dlq replay parts --reason cancelled")
	g.wantResult("all", "[1,2]", "1 2")
}

func (g gathers) undoWithCancelledMember() {
	g.suspend("alone", "lenient")
	g.do("job cancel alone/g/2")
	g.do("job cancel alone")
	g.awaitDeadLetter("work", "alone")
	g.replay("--id", "alone")
	g.await("alone", jobstore.Waiting, "g gather")
	g.do("resume parts")
	g.wantResult("alone", `[1,"cancelled"]`, "1")
}

func TestReplayOfGathersOfThePreviousRelease(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := instance.Release(t)
	g := newGathers(t, filepath.Join(dir, "magne-actors"), filepath.Join(dir, "sdk"), "python", servers{})
	g.start()
	g.fail("failed", "nested")
	g.create("handled.unsaved")
	g.fail("handled", "refunds")
	g.remove("handled.unsaved")
	g.suspend("cancelled", "lenient")
	g.do("job cancel cancelled")
	g.do("resume parts")
	g.awaitDeadLetter("work", "cancelled")
	g.awaitDeadLetter("parts", "cancelled/g/2")
	g.suspendAfterReplay("replayed")
	g.Stop()

	g.program = instance.Program(t)
	g.start()
	g.replay("--id", "failed", "--id", "handled", "--id", "cancelled")
	g.wantResult("failed", "[[1,2]]", "1 2")
	g.wantResult("handled", `[1,"failed"]`, "1 refund")
	g.wantResult("cancelled", "[1,2]", "1 2")
	g.wantResult("replayed", `[1,"failed"]`, "1")
}

// suspendAfterReplay leaves a job that has begun its gather after a replay, and whose second member has failed since.
func (g gathers) suspendAfterReplay(id string) {
	g.do("pause work")
	g.send(id, "--queue", "work", "parent", "lenient")
	g.do("job cancel " + id)
	g.do("resume work")
	g.awaitDeadLetter("work", id)
	g.do("pause parts")
	g.replay("--id", id)
	g.await(id, jobstore.Waiting, "g gather")
	g.do("pause work")
	g.create(id + ".broken")
	g.do("resume parts")
	g.await(id+"/g/1", jobstore.Done, "")
	g.await(id+"/g/2", jobstore.Failed, "")
	g.remove(id + ".broken")
}
