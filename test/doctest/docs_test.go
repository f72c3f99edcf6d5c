package doctest

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestPublishingDocument(t *testing.T) {
	r := follow(t, newEmbeddedWorld(t), "docs/publishing.md")
	r.awaitJobs("done", 1+500+1)
}

// onePool stands for the reader's magne.yaml, to which a guide adds a section.
const onePool = "version: 1\npools: {shop: {tasks: {sweep: {builtin: echo}}}}\n"

// The configurations and the excerpts in documents that are not run are right, too.
func TestYAMLOfDocuments(t *testing.T) {
	needWorkerPrograms(t)
	checked := 0
	for _, doc := range documents(t) {
		for _, f := range fences(t, doc) {
			switch {
			case strings.HasPrefix(f.word, savePrefix): // run by the test of its document, or by scripts/newcomer.sh
			case f.lang == "yaml" && strings.HasPrefix(f.text, "version:"):
				checkYAML(t, f)
				checked++
			case f.lang == "yaml" && f.word == "addition":
				checkYAML(t, fence{file: f.file, line: f.line, text: onePool + f.text})
				checked++
			case f.isExcerpt():
				checkExcerpt(t, f)
			}
		}
	}
	if checked < 4 {
		t.Errorf("%d configurations are found: is the pattern right?", checked)
	}
}

// TestReadmeConfiguration runs the README's magne.yaml with its tasks.py, and crashes a worker.
func TestReadmeConfiguration(t *testing.T) {
	w := newEmbeddedWorld(t)
	r := &reader{student{t: t, w: w, dir: w.tmp, web: instance.FreeAddress(t)}}
	var ran []string
	for _, f := range fences(t, "README.md") {
		if name, ok := strings.CutPrefix(f.word, savePrefix); ok {
			r.save(name, f.text)
		}
		if f.isCode() || f.word == "newcomer" {
			continue
		}
		if f.lang == "yaml" {
			f.word = "" // there is no file in the repository to compare it with
		}
		r.block(f)
		ran = append(ran, strings.TrimSpace(f.lang+" "+f.word))
	}
	if want := []string{"yaml", "sh service", "sh", "text tree"}; !slices.Equal(ran, want) {
		t.Fatalf("got the blocks %q, want %q", ran, want)
	}
	r.command("python3 tasks.py && magne-actors publish --wait report costs")
	instance.Contains(t, r.output, "sales.csv done", "costs.csv")
	r.command("magne-actors stop")
	r.awaitExit()
}

func TestOperations(t *testing.T) {
	r := follow(t, newRabbitWorld(t), "docs/operations.md")
	// The instance now runs from the printed magne.yaml, which must have the tasks and keep records.
	r.command("magne-actors publish order tea 2")
	r.awaitJobs("done", 1)
}

func TestRabbitMQDocument(t *testing.T) {
	r := follow(t, newRabbitWorld(t), "docs/rabbitmq.md")
	r.awaitJobs("done", 1)
	if got := ready(t, r.w, amqp.DeadQueue("shop")); got != 0 { // fails too if the shop never reached RabbitMQ
		t.Errorf("got %d dead letters, want none", got)
	}
}

func TestDelaysDocument(t *testing.T) {
	r := follow(t, newEmbeddedWorld(t), "docs/delays.md")
	r.awaitJobs("done", 2) // the job that is due in a second, and the late one
	r.awaitJobs("cancelled", 1)
}

// newRabbitWorld has the variables with which the tutorial moves to RabbitMQ.
func newRabbitWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.broker = append(w.broker, "MAGNE_STORE_URL=sqlite:jobs.db")
	return w
}

// reader follows a guide in the tutorial's project.
type reader struct{ student }

// follow goes through the blocks of a guide. The guide's instance is stopped when the test ends.
func follow(t *testing.T, w *world, file string) *reader {
	t.Helper()
	r := &reader{student{t: t, w: w, dir: w.tmp, web: instance.FreeAddress(t)}}
	for _, f := range fences(t, "docs/tutorial.md") {
		if f.word == savePrefix+"tasks.py" {
			r.save("tasks.py", f.text)
		}
	}
	for _, f := range fences(t, file) {
		r.block(f)
	}
	if r.service == nil {
		t.Fatalf("%s starts no service", file)
	}
	t.Cleanup(func() { r.service.Stop() })
	return r
}

func (r *reader) block(f fence) {
	switch kind := f.lang + " " + f.word; {
	case kind == "sh ":
		r.mustRun(f)
	case kind == "sh service":
		r.serve(f)
		r.service.Says("consuming")
		r.repeat(fence{text: "magne-actors status\n"}, fence{})
	case kind == "text tree":
		r.picture(f)
	case f.lang == "yaml":
		checkYAML(r.t, f)
	case f.isExcerpt():
		checkExcerpt(r.t, f)
	case kind != "text " && kind != "yml ":
		r.t.Errorf("%s:%d: no test handles a block of the kind %q", f.file, f.line, kind)
	}
}

// command runs a command line that is not in the guide, and returns its output.
func (r *reader) command(line string) string {
	r.mustRun(fence{file: line, text: line + "\n"})
	return r.output
}

// awaitJobs waits until exactly that many jobs are in the state.
func (r *reader) awaitJobs(state string, want int) {
	testenv.Eventually(r.t, "the jobs are "+state, func() (bool, any) {
		var page struct{ Jobs []json.RawMessage }
		if err := json.Unmarshal([]byte(r.command("magne-actors job list -o json --limit 1000 --state "+state)), &page); err != nil {
			r.t.Fatal(err)
		}
		return len(page.Jobs) == want, len(page.Jobs)
	})
}

func checkYAML(t *testing.T, f fence) {
	t.Helper()
	// Parse checks that folders are writable, and an ordinary user may not write to /var/lib.
	text := strings.ReplaceAll(f.text, "/var/lib/", t.TempDir()+"/")
	c, err := config.Parse(strings.NewReader(text), f.file, nil)
	if err != nil {
		t.Errorf("%s:%d: %v", f.file, f.line, err)
		return
	}
	for _, w := range c.Warnings() {
		t.Errorf("%s:%d: %v", f.file, f.line, w)
	}
	if f.word == "" {
		return
	}
	if diff := cmp.Diff(read(t, f.word), f.text); diff != "" {
		t.Errorf("%s:%d differs from %s (-file +document):\n%s", f.file, f.line, f.word, diff)
	}
}

// checkExcerpt checks that the block is in the file, apart from its indentation. In Python, the lines must
// also be indented alike relative to each other.
func checkExcerpt(t *testing.T, f fence) {
	t.Helper()
	source := read(t, f.word)
	if !strings.Contains("\n"+trim(source), "\n"+trim(f.text)) {
		t.Errorf("%s:%d: these are not lines of %s", f.file, f.line, f.word)
	} else if f.lang == "python" && !containsIndented(source, f.text) {
		t.Errorf("%s:%d: these lines are indented differently in %s", f.file, f.line, f.word)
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
	if strings.HasPrefix(f.text, "ID ") {
		r.treeTable(f)
		return
	}
	_, printed, _ := strings.Cut(r.command("magne-actors tree"), "\nroot ")
	got := strings.Join(ids("root "+printed), " ")
	want := strings.Join(ids(f.text), " ")
	pattern := strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, ".+")
	if !regexp.MustCompile("^" + pattern + "$").MatchString(got) {
		r.t.Errorf("%s:%d: got the nodes %s, want %s", f.file, f.line, got, want)
	}
}

// treeTable waits until `tree` prints the rows of a block that begins with column titles. It compares
// only those columns. "..." stands for any text in a cell, or on a line of its own for further rows.
func (r *reader) treeTable(f fence) {
	titles := treeRows(f.text)[0]
	want := regexp.QuoteMeta(treeColumns(f.text, titles))
	want = strings.NewReplacer("\n"+`\.\.\.`+"\n", `\n(.+\n)+`, `\.\.\.`, `[^\t\n]+`).Replace(want)
	pattern := regexp.MustCompile("^" + want + "$")
	command := fence{file: f.file, line: f.line, text: "magne-actors tree " + ids(f.text)[1] + "\n"}
	testenv.Eventually(r.t, "the tree is\n"+f.text, func() (bool, any) {
		err := r.run(command) // fails while a worker is restarting
		_, printed, _ := strings.Cut(r.output, "\n")
		return err == nil && pattern.MatchString(treeColumns(printed, titles)), r.output
	})
}

// treeRows splits a drawn tree into cells. The first cell of a row includes the lines that lead to its node.
func treeRows(tree string) (rows [][]string) {
	gap := regexp.MustCompile(` {2,}`)
	for line := range strings.Lines(tree) {
		text := strings.TrimLeft(line, "|`- ")
		cells := gap.Split(strings.TrimSpace(text), -1)
		cells[0] = strings.TrimSuffix(line, text) + cells[0]
		rows = append(rows, cells)
	}
	return rows
}

// treeColumns returns the columns of a drawn tree that have these titles, separated by tabs.
func treeColumns(tree string, titles []string) string {
	var b strings.Builder
	rows := treeRows(tree)
	for _, row := range rows {
		var kept []string
		for i, cell := range row {
			if slices.Contains(titles, rows[0][i]) {
				kept = append(kept, cell)
			}
		}
		b.WriteString(strings.Join(kept, "\t") + "\n")
	}
	return b.String()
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
