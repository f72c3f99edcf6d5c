package jobstore

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// This file tests jobs with steps that get other arguments, or are replayed after their steps have expired.

// rounds is an instance whose worker is testdata/rounds.py.
type rounds struct {
	*instance.App
	t       *testing.T
	program string
}

// newRounds configures an instance of a program with the SDK in a directory. more has further keys of the store.
func newRounds(t *testing.T, program, sdk, more string) *rounds {
	t.Helper()
	env := map[string]string{"EFFECTS": "effects", "PYTHONPATH": sdk + "/python", "PYTHONDONTWRITEBYTECODE": "1"}
	command := []string{testenv.Program(t, "python3"), testenv.File(t, "test/jobstore/testdata/rounds.py")}
	process := must(json.Marshal(map[string]any{"command": command, "env": env}))(t)
	a := instance.Setup{
		Top:   fmt.Sprintf(`store: {url: "sqlite:magne-data/jobs.db", %s}`, more),
		Pools: fmt.Sprintf("work: {mode: process, workers: 1, store: true, start_timeout: 2m, retry: {initial: 1h, max: 1h}, process: %s}", process),
	}.Write(t)
	want(t, "the error of Mkdir", os.Mkdir(filepath.Join(a.Dir, "effects"), 0o700), nil)
	return &rounds{a, t, program}
}

func startRounds(t *testing.T, more string) *rounds {
	t.Helper()
	r := newRounds(t, instance.Program(t), testenv.File(t, "sdk"), more)
	r.start()
	return r
}

func (r *rounds) start() {
	r.Process = instance.Follow(r.t, instance.Prepare(r.Dir, r.program, "run", "-c", r.Config))
	r.Healthy()
}

// command runs a command of the instance's own program, and returns its output.
func (r *rounds) command(code int, env []string, args ...string) string {
	r.t.Helper()
	cmd := instance.Prepare(r.Dir, r.program, append(args, "--socket", r.Socket)...)
	cmd.Env = append(cmd.Env, env...)
	p := instance.Follow(r.t, cmd)
	if p.Wait() != code {
		r.t.Fatalf("%v: got the exit status %d, want %d: %s%s", args, p.Code, code, p.Stdout, p.Stderr)
	}
	return p.Stdout.String() + p.Stderr.String()
}

func (r *rounds) send(id string, words ...string) {
	r.t.Helper()
	r.command(0, nil, append([]string{"publish", "--id", id}, words...)...)
}

// sendUnchecked publishes a job as another client would, without asking whether its id is in use.
func (r *rounds) sendUnchecked(id, body string) {
	r.t.Helper()
	instance.Dial(r.t, "amqp://guest:guest@"+r.Listen+"/").Publish("work", amqp091.Publishing{MessageId: id, ContentType: "application/json", Body: []byte(body)})
}

func (r *rounds) replay(flags ...string) {
	r.t.Helper()
	r.command(0, nil, append([]string{"dlq", "replay", "work"}, flags...)...)
}

// edit applies a command of sed to a dead letter, and replays it.
func (r *rounds) edit(id, script string) {
	r.t.Helper()
	r.command(0, []string{"VISUAL=", "EDITOR=sed -i " + script, "TMPDIR=" + r.Dir}, "dlq", "edit", "work", id)
	r.replay("--id", id)
}

func (r *rounds) setBroken(broken bool) {
	path := filepath.Join(r.Dir, "effects", "broken")
	if broken {
		want(r.t, "the error of WriteFile", os.WriteFile(path, nil, 0o600), nil)
	} else {
		want(r.t, "the error of Remove", os.Remove(path), nil)
	}
}

// await waits until a job has a state, with text in its error, its result or the names of its waits.
func (r *rounds) await(id string, state jobstore.State, text string) {
	r.t.Helper()
	awaitStatus(r.t, r.App, id, func(found jobstore.Record) bool {
		return found.State == state && strings.Contains(fmt.Sprint(found.Error, string(found.Result), found.WaitsFor), text)
	})
}

func (r *rounds) effects(id string) string {
	text, _ := os.ReadFile(filepath.Join(r.Dir, "effects", id)) // a job without effects has no file
	return strings.Join(strings.Fields(string(text)), " ")
}

func (r *rounds) wantEffects(id, effects string) {
	r.t.Helper()
	want(r.t, "the effects of "+id, r.effects(id), effects)
}

const refused = "the service has refused it"

func TestEditedJobContinuesInItsRound(t *testing.T) {
	t.Parallel()
	r := startRounds(t, "")
	r.setBroken(true)
	r.send("bill", "billing", "typo")
	r.await("bill", jobstore.Failed, refused)
	r.edit("bill", "s/typo/ann/")
	awaitStatus(t, r.App, "bill", func(found jobstore.Record) bool {
		return found.State == jobstore.Failed && strings.Contains(r.effects("bill"), ":3")
	})
	r.setBroken(false)
	r.send("bill", "billing", "typo") // its very first arguments make it the same job
	r.await("bill", jobstore.Done, "ann")
	r.wantEffects("bill", "typo:1 typo:2 ann:3")
}

func TestEditOfAnEarlierRoundIsRefused(t *testing.T) {
	t.Parallel()
	r := startRounds(t, "")
	r.send("bill", "billing", "ann-waits")
	r.await("bill", jobstore.Waiting, "continue")
	r.command(0, nil, "job", "cancel", "bill")
	testenv.Eventually(t, "the job is a dead letter", func() bool { return strings.Contains(r.command(0, nil, "dlq", "show", "work"), "bill") })
	r.edit("bill", "s/ann-waits/bob/")
	r.await("bill", jobstore.Failed, "edit it again")
	r.edit("bill", "s/ann-waits/bob/")
	r.await("bill", jobstore.Done, "bob")
	r.wantEffects("bill", "ann-waits:1 ann-waits:2 bob:3")
}

func TestCorrectedJobDoesAllItsWorkOrIsRefused(t *testing.T) {
	t.Parallel()
	r := startRounds(t, "")
	r.send("restarted", "billing", "typo")
	r.send("invalid", "pay", "invalid")
	r.send("gathered", "thumbnails", "100", "typo")
	for _, id := range []string{"restarted", "invalid", "gathered"} {
		r.await(id, jobstore.Failed, refused)
	}
	r.send("restarted", "billing", "ann")
	r.await("restarted", jobstore.Done, "ann")
	r.wantEffects("restarted", "typo:1 typo:2 ann:1 ann:2 ann:3")

	r.send("invalid", "pay", "ann") // the first job has only a failed step
	r.await("invalid", jobstore.Done, "ann")

	r.sendUnchecked("gathered", `{"task": "thumbnails", "args": [300, "ann"]}`)
	r.await("gathered", jobstore.Failed, "a job with other arguments")
	r.replay("--all", "--force")
	r.await("gathered", jobstore.Failed, "members had other arguments")
	r.wantEffects("gathered", "resize:100")
}

func TestStatusFollowsAJobWithStepsThatIsSentAgain(t *testing.T) {
	t.Parallel()
	r := startRounds(t, "")
	fail := func(id string) {
		r.setBroken(true)
		r.send(id, "pay", "ann")
		r.await(id, jobstore.Failed, refused)
		r.setBroken(false)
	}
	byDefault(t, "the job is waiting when its send returns", func(id string) (bool, any) {
		fail(id)
		r.command(0, nil, "pause", "work")
		r.send(id, "pay", "ann")
		found := must(jobsOf(r.App).Get(t.Context(), id))(t)
		r.command(0, nil, "resume", "work")
		r.await(id, jobstore.Done, "ann")
		r.wantEffects(id, "ann")
		return found.State == jobstore.Waiting, found
	})
	byDefault(t, "a corrected job is not sent", func(id string) (bool, any) {
		fail(id)
		p := instance.Follow(t, instance.Prepare(r.Dir, r.program, "publish", "--id", id, "pay", "bob", "--socket", r.Socket))
		return p.Wait() == 1 && strings.Contains(p.Stderr.String(), "has recorded steps"), p.Stderr.String()
	})
}

func TestEditedJobKeepsAGatherWithTheSameMembers(t *testing.T) {
	t.Parallel()
	r := startRounds(t, "")
	r.send("a", "thumbnails", "100", "typo")
	r.await("a", jobstore.Failed, refused)
	r.edit("a", "s/typo/ann/")
	r.await("a", jobstore.Done, "[100]")
	r.wantEffects("a", "resize:100")
}

func TestCorrectedJobGetsNoResultOfAPlainStepWithoutForce(t *testing.T) {
	t.Parallel()
	for _, language := range []string{"python", "node", "go"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			charges := filepath.Join(t.TempDir(), "charges")
			want(t, "the error of WriteFile", os.WriteFile(charges+".fail", nil, 0o600), nil)
			a := instance.Start(t, instance.Setup{Top: sqliteStore(t, ""), Pools: stepsPool(t, "work", language, 1, charges, "store: true")})
			r := &rounds{a, t, instance.Program(t)}
			r.send("a", "order", "500")
			r.command(0, nil, "job", "signal", "a", "approved", `"ada"`)
			r.await("a", jobstore.Failed, "the warehouse is closed")
			want(t, "the error of Remove", os.Remove(charges+".fail"), nil)
			r.sendUnchecked("a", `{"task": "order", "args": [5]}`)
			r.await("a", jobstore.Failed, "a job with other arguments")
			r.replay("--reason", "discarded")
			r.await("a", jobstore.Failed, "a job with other arguments")
			r.replay("--reason", "discarded", "--force")
			r.await("a", jobstore.Done, "500 ada")
			want(t, "charges", string(must(os.ReadFile(charges))(t)), "a\n")
		})
	}
}

func TestReplayAfterTheStepsHaveExpiredNeedsForce(t *testing.T) {
	t.Parallel()
	r := startRounds(t, "keep_failed: 1s")
	r.setBroken(true)
	r.send("charged", "pay", "ann")
	r.send("invalid", "pay", "invalid")
	dead := instance.Dial(t, "amqp://guest:guest@"+r.Listen+"/")
	dead.Holds(instance.Dead("work"), 2)
	r.await("charged", jobstore.Unknown, "")
	r.await("invalid", jobstore.Unknown, "")
	r.setBroken(false)

	r.replay("--id", "invalid") // it has recorded no step
	instance.Contains(t, r.command(1, nil, "dlq", "replay", "work", "--all", "--dry-run"), "no longer stored", "--force")
	instance.Contains(t, r.command(1, nil, "dlq", "replay", "work", "--id", "charged"), "no longer stored", "--force")
	r.wantEffects("charged", "ann")
	r.replay("--id", "charged", "--force")
	r.await("charged", jobstore.Done, "ann")
	r.wantEffects("charged", "ann ann")
}

// The dead letter has the number of its round, and the job counts its rounds from 0 again.
func TestForcedReplayOfAnExpiredJobRepeatsNoLaterRound(t *testing.T) {
	t.Parallel()
	r := startRounds(t, "keep_failed: 1s")
	r.send("bill", "billing", "typo")
	instance.Dial(t, "amqp://guest:guest@"+r.Listen+"/").Holds(instance.Dead("work"), 1)
	r.await("bill", jobstore.Unknown, "")
	r.command(0, []string{"VISUAL=", "EDITOR=sed -i s/typo/ann/", "TMPDIR=" + r.Dir}, "dlq", "edit", "work", "bill")
	r.replay("--id", "bill", "--force")
	r.await("bill", jobstore.Done, "ann")
	r.wantEffects("bill", "typo:1 typo:2 ann:2 ann:3")
}
