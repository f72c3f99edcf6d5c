package doctest

import (
	"context"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// quickstart is the configuration that the documents run.
const quickstart = "examples/quickstart/magne.yaml"

func TestPublishingDocument(t *testing.T) {
	r := reader{t: t, w: newEmbeddedWorld(t), settled: 1 + 500 + 1}
	r.document("docs/publishing.md")
}

// The configurations and the excerpts in documents that are not run are right, too.
func TestYAMLOfDocuments(t *testing.T) {
	needWorkerPrograms(t)
	checked := 0
	for _, doc := range documents(t) {
		for _, f := range fences(t, doc) {
			switch {
			case strings.HasPrefix(f.word, savePrefix): // run by TestTutorial or scripts/newcomer.sh
			case f.lang == "yaml" && strings.HasPrefix(f.text, "version:"):
				(&reader{t: t}).yaml(f)
				checked++
			case f.isExcerpt():
				(&reader{t: t}).excerpt(f)
			}
		}
	}
	if checked < 4 {
		t.Errorf("%d configurations are found: is the pattern right?", checked)
	}
}

func TestOperations(t *testing.T) {
	// One job has an unknown task, and becomes a dead letter again after its replay.
	r := reader{t: t, w: newWorld(t), settled: 2, dead: 1}
	r.document("docs/operations.md")
	if got := take(t, r.w, amqp.DeadQueue("work")).Headers["x-reason"]; got != "unknown_task" {
		t.Errorf("x-reason = %v, want unknown_task", got)
	}
}

func TestRabbitMQDocument(t *testing.T) {
	r := reader{t: t, w: newWorld(t), settled: 1}
	r.document("docs/rabbitmq.md")
}

func TestDelaysDocument(t *testing.T) {
	r := reader{t: t, w: newEmbeddedWorld(t), settled: 2} // the job that is due in a second, and the late one
	r.document("docs/delays.md")
}

// reader does what a reader of a document does.
type reader struct {
	t       *testing.T
	w       *world
	service *instance.Process

	settled int64 // deliveries that the service must have settled in the end
	dead    int   // dead letters that are there before a dlq command, and in the end
}

// document goes through the blocks of a file, and stops the service in the end.
func (r *reader) document(file string) {
	commands := 0
	for _, f := range fences(r.t, file) {
		if !r.block(f) {
			r.t.Errorf("%s:%d: a block of a kind that nobody checks: %q %q", f.file, f.line, f.lang, f.word)
		}
		if f.lang == "sh" {
			commands++
		}
	}
	if commands == 0 || r.service == nil {
		r.t.Fatalf("%s has %d blocks of commands, and starts no service: %v", file, commands, r.service)
	}
	var n *supervisor.Node
	testenv.Eventually(r.t, "everything is settled", func() (bool, any) {
		n = instance.Find(r.w.tree(r.t, quickstart), "router:work")
		return *n.Settled >= r.settled && *n.InFlight == 0, *n.Settled
	})
	if *n.Settled != r.settled || ready(r.t, r.w, amqp.DeadQueue("work")) != r.dead {
		r.t.Errorf("%d settled, %d dead letters, want %d and %d", *n.Settled, ready(r.t, r.w, amqp.DeadQueue("work")), r.settled, r.dead)
	}
	r.service.Stop()
}

// block reports whether the block is of a kind that can be checked.
func (r *reader) block(f fence) bool {
	switch f.lang + " " + f.word {
	case "sh ":
		r.shell(f)
	case "sh service":
		r.serve(f)
	case "sh make":
		r.targets(f)
	case "text tree":
		r.picture(f)
	case "text ", "ini ", "yml ":
	default:
		switch {
		case f.lang == "yaml":
			r.yaml(f)
		case f.isExcerpt():
			r.excerpt(f)
		default:
			return false
		}
	}
	return true
}

func (r *reader) command(name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(r.t.Context(), testenv.Timeout)
	r.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = r.w.env()
	return cmd
}

// succeed runs a block, and a failure says which.
func (r *reader) succeed(f fence, cmd *exec.Cmd) {
	r.t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s:%d: %v\n%s", f.file, f.line, err, out)
	}
	r.t.Logf("%s:%d:\n%s", f.file, f.line, out)
}

func (r *reader) shell(f fence) {
	if strings.Contains(f.text, "magne-actors dlq") {
		r.deadLetters()
	}
	r.succeed(f, r.command("bash", "-euo", "pipefail", "-c", f.text))
}

// deadLetters waits for what a block before has caused.
func (r *reader) deadLetters() {
	testenv.Eventually(r.t, "the dead letters are there", func() (bool, any) {
		n := ready(r.t, r.w, amqp.DeadQueue("work"))
		return n == r.dead, n
	})
}

// serve starts the one command of the block, and waits until it consumes.
func (r *reader) serve(f fence) {
	// The same program, built once; and `go run` would not hand on the signals.
	words := strings.Fields(strings.Replace(f.text, "go run ./cmd/magne-actors", "magne-actors", 1))
	if r.service != nil || strings.Count(f.text, "\n") != 1 || words[0] != "magne-actors" {
		r.t.Fatalf("%s:%d: want one command, and only one service in a document", f.file, f.line)
	}
	r.service = r.w.start(r.t, words[0], words[1:]...)
	r.service.Says("consuming")
}

// targets checks that the Makefile has what `make` is called with.
func (r *reader) targets(f fence) {
	makefile := read(r.t, "Makefile")
	for line := range strings.Lines(f.text) {
		command, _, _ := strings.Cut(line, "#")
		words := strings.Fields(command)
		if len(words) != 2 || words[0] != "make" || !regexp.MustCompile(`(?m)^`+words[1]+`:.*## `).MatchString(makefile) {
			r.t.Errorf("%s:%d: not a call of a target that the Makefile explains: %s", f.file, f.line, line)
		}
	}
}

func (r *reader) yaml(f fence) {
	// Parse checks that folders are writable, and an ordinary user may not write to /var/lib.
	text := strings.ReplaceAll(f.text, "/var/lib/", r.t.TempDir()+"/")
	c, err := config.Parse(strings.NewReader(text), f.file, nil)
	if err != nil {
		r.t.Errorf("%s:%d: %v", f.file, f.line, err)
		return
	}
	for _, w := range c.Warnings() {
		r.t.Errorf("%s:%d: %v", f.file, f.line, w)
	}
	if f.word == "" {
		return
	}
	if diff := cmp.Diff(read(r.t, f.word), f.text); diff != "" {
		r.t.Errorf("%s:%d differs from %s (-file +document):\n%s", f.file, f.line, f.word, diff)
	}
}

// excerpt checks that the block is in the file, apart from its indentation. In Python, the lines must
// also be indented alike relative to each other.
func (r *reader) excerpt(f fence) {
	source := read(r.t, f.word)
	if !strings.Contains("\n"+trim(source), "\n"+trim(f.text)) {
		r.t.Errorf("%s:%d: these are not lines of %s", f.file, f.line, f.word)
	} else if f.lang == "python" && !containsIndented(source, f.text) {
		r.t.Errorf("%s:%d: these lines are indented differently in %s", f.file, f.line, f.word)
	}
}

// containsIndented reports whether source has the lines of text, each indented by the same number of spaces.
func containsIndented(source, text string) bool {
	lineStart := regexp.MustCompile(`(?m)^.`)
	for spaces := 0; spaces <= 24; spaces += 4 {
		if strings.Contains("\n"+source, "\n"+lineStart.ReplaceAllString(text, strings.Repeat(" ", spaces)+"$0")) {
			return true
		}
	}
	return false
}

// trim takes the indentation away.
func trim(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimSpace(line) + "\n")
	}
	return b.String()
}

// The Go code in the landing page is that of examples/go-first, as far as that goes.
func TestLandingPage(t *testing.T) {
	_, code, found := strings.Cut(read(t, "doc.go"), "program:\n//\n")
	code, _, ended := strings.Cut(code, "//\t...\n")
	code = strings.ReplaceAll(strings.ReplaceAll(code, "//\t", ""), "//\n", "\n")
	program := trim(read(t, "examples/go-first/main.go"))
	for part := range strings.SplitSeq(code, "\n\n") {
		if !found || !ended || !strings.Contains(program, trim(part)) {
			t.Errorf("doc.go shows code that examples/go-first does not have:\n%s", part)
		}
	}
}

// picture compares the node ids in a block with those that `tree` prints, in their order.
func (r *reader) picture(f fence) {
	_, printed, _ := strings.Cut(r.w.run(r.t, "magne-actors", "tree", "-c", quickstart), "\nroot ")
	if diff := cmp.Diff(ids("root "+printed), ids(f.text)); diff != "" {
		r.t.Errorf("%s:%d is another tree (-running +document):\n%s", f.file, f.line, diff)
	}
}

// ids returns the first word of each line of a drawn tree.
func ids(tree string) (all []string) {
	for line := range strings.Lines(tree) {
		if words := strings.Fields(strings.TrimLeft(line, "|`- ")); len(words) > 0 {
			all = append(all, words[0])
		}
	}
	return all
}
