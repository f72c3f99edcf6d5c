package e2e_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// odd are headers of every AMQP type, also below others. RabbitMQ takes no infinite
// number.
func odd() amqp091.Table {
	return amqp091.Table{
		"i8": int8(-8), "u8": byte(200), "i16": int16(-16), "u16": uint16(16), "i32": int32(-32), "u32": uint32(32), "i64": int64(math.MaxInt64),
		"f": float32(0.1), "d": math.MaxFloat64, "s": "text", "raw": "\xff\xfe", "b": []byte{0, 255}, "nil": nil, "yes": true,
		"dec": amqp091.Decimal{Scale: 2, Value: -314}, "t": time.Unix(1_700_000_000, 0),
		"deep": amqp091.Table{"list": []any{amqp091.Table{"k": []any{int16(1), "x"}}, nil}}, "int32": "a name",
	}
}

// TestDlqExportImport: what was exported and imported is the same, bytes and types.
func TestDlqExportImport(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue, dir := declareWithDeadLetters(r), t.TempDir()
		whole := amqp091.Publishing{
			MessageId: "whole", ContentType: "a/b", ContentEncoding: "gzip", CorrelationId: "c", ReplyTo: "r", Type: "t", AppId: "app", Priority: 3,
			DeliveryMode: amqp091.Persistent, Timestamp: time.Unix(1_700_000_000, 0), Headers: odd(), Body: []byte("\x00\xff\n"),
		}
		r.Publish(instance.Dead(queue), whole)
		for i := range 20 {
			putDeadLetter(r, queue, fmt.Sprint(i), []string{"timeout", "panic"}[i%2], "x", nil)
		}
		file := filepath.Join(dir, "out.jsonl")
		type exported struct{ Ready, Exported int }
		if got := instance.Decode[exported](t, dlqOf(t, r, "export", queue, file, "-o", "json").Want(t, 0).Stdout); got != (exported{21, 21}) {
			t.Errorf("got %+v, want 21 ready and 21 exported", got)
		}
		r.Holds(instance.Dead(queue), 21)
		if got := dlqOf(t, r, "export", queue, file).Want(t, 1); !strings.Contains(got.Stderr, "does not overwrite") {
			t.Errorf("stderr: %s", got.Stderr)
		}
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("file: %v, %v", info, err)
		}
		lockedLetters(t, r, queue, filepath.Join(dir, "half.jsonl"))
		if got := dlqOf(t, r, "export", queue, "-", "--reason", "panic").Want(t, 0); strings.Count(got.Stdout, "\n") != 10 {
			t.Errorf("to standard output: %s", got.Stdout)
		}
		dlqOf(t, r, "drop", queue, "--all", "--yes").Want(t, 0)
		r.Holds(instance.Dead(queue), 0)

		if got := instance.Command(t, strings.NewReader("{\"v\":1,\"body\":\"\",\"headers\":{}}\n\n{]\n"), "dlq", "import", "--url", r.URL, "-", "--to", instance.Dead(queue)).Want(t, 2); !strings.Contains(got.Stderr, "stdin:3:") {
			t.Errorf("a line that is none: %s", got.Stderr)
		}
		r.Holds(instance.Dead(queue), 0)
		type imported struct{ Lines, Imported, Failed int }
		if got := instance.Decode[imported](t, dlqOf(t, r, "import", file, "-o", "json").Want(t, 0).Stdout); got != (imported{21, 21, 0}) {
			t.Errorf("got %+v, want 21 lines, 21 imported and 0 failed", got)
		}
		got := r.Take(instance.Dead(queue), 21)[0]
		want := whole.Headers
		want["t"] = time.Unix(1_700_000_000, 0)
		delete(got.Headers, "x-delivery-count")
		if diff := cmp.Diff(want, got.Headers); diff != "" {
			t.Errorf("headers (-want +got):\n%s", diff)
		}
		if string(got.Body) != string(whole.Body) || got.MessageId != "whole" || got.ContentType != "a/b" || got.ContentEncoding != "gzip" || got.CorrelationId != "c" ||
			got.ReplyTo != "r" || got.Type != "t" || got.AppId != "app" || got.Priority != 3 || got.DeliveryMode != amqp091.Persistent || !got.Timestamp.Equal(whole.Timestamp) {
			t.Errorf("got %+v, want a persistent message with the body and properties of %+v", got, whole)
		}
		if got := dlqOf(t, r, "import", file, "--to", "no-such-queue").Want(t, 1); !strings.Contains(got.Stderr, "unroutable") {
			t.Errorf("unroutable: %s", got.Stderr)
		}
		dlqOf(t, r, "import", filepath.Join(dir, "none")).Want(t, 2)
		dlqOf(t, r, "export", "no-such", filepath.Join(dir, "x")).Want(t, 1)
		if _, err := os.Stat(filepath.Join(dir, "x")); err == nil {
			t.Error("an export that failed has left a file")
		}
	})
}

// lockedLetters checks that dead letters which another client holds are neither exported nor removed, and that
// no command claims to have seen all.
func lockedLetters(t *testing.T, r *instance.Queues, queue, file string) {
	t.Helper()
	ch := r.Channel()
	if _, ok, err := ch.Get(instance.Dead(queue), false); err != nil || !ok {
		t.Fatalf("get: %v, %v", ok, err)
	}
	var commands []*instance.Process // they run together, because each waits for the other client to finish
	for _, args := range [][]string{
		{"export", queue, file},
		{"list", queue},
		{"groups", queue},
		{"show", queue, "whole"},
		{"replay", queue, "--all", "--dry-run"},
		{"drop", queue, "--all", "--dry-run"},
	} {
		commands = append(commands, instance.Spawn(t, t.TempDir(), nil, nil, append([]string{"dlq"}, append(args, "--url", r.URL)...)...))
	}
	for _, p := range commands {
		if code := p.Wait(); code != 1 {
			t.Errorf("%v: got exit status %d, want 1", p.Cmd.Args, code)
		}
		instance.Contains(t, p.Stderr.String(), "another consumer", "try again")
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("an export of some letters has left a file")
	}
	if err := ch.Close(); err != nil {
		t.Fatal(err)
	}
	r.Holds(instance.Dead(queue), 21)
}

func TestDlqEditPrintsTheNewIDOfAnEvent(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := r.Name("")
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: "p: {queue: " + queue + ", events: fail, tasks: {fail: {builtin: fail}}, retry: {max_attempts: 1}}"})
		r.Publish(queue, amqp091.Publishing{Body: []byte(`{"widht":1}`), Headers: amqp091.Table{"tenant": "a"}})
		r.Holds(instance.Dead(queue), 1)
		a.Stop()
		type letter struct{ ID string }
		shown := func() string {
			return instance.Decode[[]letter](t, commandWithFile(t, a, 0, "dlq", "show", "p", "-o", "json"))[0].ID
		}
		edit := func(editor string, code int) instance.Result {
			env := []string{"VISUAL=", "EDITOR=" + editor, "TMPDIR=" + t.TempDir()}
			return instance.CommandIn(t, a.Dir, env, nil, "dlq", "edit", "p", shown(), "-o", "json").Want(t, code)
		}
		instance.Contains(t, edit(`sed -i 's/"body": ".*"/"body": {}/'`, 1).Stderr, "must be a string")
		if got := instance.Decode[letter](t, edit("sed -i s/widht/width/", 0).Stdout).ID; got != shown() {
			t.Errorf("got the id %s, want %s", got, shown())
		}
	})
}

// An edit replaces one dead letter. A failed edit changes nothing.
func TestDlqEdit(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := declareWithDeadLetters(r)
		for i := range 3 {
			putDeadLetter(r, queue, fmt.Sprint("id-", i), "discarded", "no widht", amqp091.Table{"mine": int16(i)})
		}
		edit := func(editor string, code int, id string) instance.Result {
			t.Helper()
			return instance.CommandIn(t, t.TempDir(), []string{"VISUAL=", "EDITOR=" + editor, "TMPDIR=" + t.TempDir()}, nil,
				"dlq", "edit", "--url", r.URL, queue, id, "-o", "json").Want(t, code)
		}
		if got := edit("true", 0, "id-1"); !strings.Contains(got.Stdout, `"changed": false`) {
			t.Errorf("nothing changed: %s", got.Stdout)
		}
		edit("false", 1, "id-1")
		edit("true", 1, "no-such")
		if got := edit("echo {} >", 1, "id-1"); !strings.Contains(got.Stderr, "your text is in") {
			t.Errorf("no letter any more: %s", got.Stderr)
		}
		if got := edit(`printf '\374' >>`, 1, "id-1"); !strings.Contains(got.Stderr, "not UTF-8: save the file as UTF-8") {
			t.Errorf("saved in another character set: %s", got.Stderr)
		}
		if got := edit(`sed -i 's/$/\r/'`, 0, "id-1"); !strings.Contains(got.Stdout, `"changed": false`) {
			t.Errorf("saved with the line ends of Windows: %s", got.Stdout)
		}
		// Somebody else takes it while it is edited.
		if got := edit(fmt.Sprintf("%s dlq drop --url %s %s --id id-0 --yes && sed -i s/widht/width/", instance.Program(t), r.URL, queue), 1, "id-0"); !strings.Contains(got.Stderr, "was changed or removed") {
			t.Errorf("it is gone: %s", got.Stderr)
		}
		r.Holds(instance.Dead(queue), 2)
		if got := edit(`sed -i -e s/widht/width/ -e 's/"args\\":\[1\]/"args\\":[2]/'`, 0, "id-1"); !strings.Contains(got.Stdout, `"changed": true`) {
			t.Errorf("changed: %s", got.Stdout)
		}
		r.Holds(instance.Dead(queue), 2)
		byID := map[string]amqp091.Delivery{}
		for _, d := range r.Take(instance.Dead(queue), 2) {
			byID[d.MessageId] = d
		}
		one, two := byID["id-1"], byID["id-2"]
		if one.Headers["x-error"] != "no width" || one.Headers["mine"] != int16(1) || !strings.Contains(string(one.Body), "[2]") || one.Headers["x-attempt"] != int64(3) {
			t.Errorf("edited: got %+v %s", one.Headers, one.Body)
		}
		if two.Headers["x-error"] != "no widht" || !strings.Contains(string(two.Body), "[1]") {
			t.Errorf("another one: got %+v %s", two.Headers, two.Body)
		}
	})
}
